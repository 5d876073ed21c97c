package console_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/test/browsertest"
)

// openInBrowser opens a page in a real browser, logged in as a person.
func (h *fixture) openInBrowser(t *testing.T, name, path string) *browsertest.Tab {
	t.Helper()
	tab := browsertest.Open(t, h.url+path, browsertest.Size{})
	tab.Click(`button[value="` + name + `"]`)
	tab.AwaitNone(".people")
	return tab
}

func TestE2ETypedTextSurvivesUpdatesAndSessionEnd(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	tab := h.openInBrowser(t, "bo", "/console/t/"+id)
	tab.Type("#comment", "seen the case")
	tab.Run(`window.field = document.getElementById("comment"); field.setSelectionRange(4, 4); true`)
	h.vote(t, id, "chen", approvals.Approve) // this changes the consequence of bo's approval
	tab.Await("#act", "The call is sent as soon as you approve")
	tab.Type("#comment", " all of")
	typed := `document.getElementById("comment").value === "seen all of the case"`
	tab.Run(`if (!(` + typed + `)) throw new Error(document.getElementById("comment").value)`)

	h.as(t, "bo").post("/console/you/end", url.Values{"session": {"all"}})
	h.as(t, "ana").post("/console/t/"+id+"/cancel", url.Values{"text": {"asked twice"}})
	tab.Await("#gone", "You are logged out", "what you have typed stays here")
	tab.Run(`if (!(` + typed + `)) throw new Error(document.getElementById("comment").value)`)
}

func TestExpiredSessionReturnsTypedText(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	bo := h.as(t, "bo")
	form := with(bo.form(id), "verdict", "deny", "comment", "no <second> receipt")
	h.as(t, "bo").post("/console/you/end", url.Values{"session": {"all"}})
	got := bo.post("/console/t/"+id+"/decide", form)
	require.Equal(t, http.StatusUnauthorized, got.status)
	require.Contains(t, got.body, "no &lt;second&gt; receipt", "what was typed can be taken along")
	require.Contains(t, got.body, "/console/login?to=%2Fconsole%2Ft%2F"+id, "the way back leads to the ticket")
	require.Empty(t, h.ticket(t, id).Decisions)
}

func TestNextTicketIsShownOnlyToDecider(t *testing.T) {
	t.Parallel()
	h := setup(t)
	first, second := h.submit(t, "/refunds", "").ID, h.submit(t, "/transfers", "").ID
	bo := h.as(t, "bo")
	got := bo.post("/console/t/"+first+"/decide", with(bo.form(first), "verdict", "approve"))
	require.Contains(t, got.body, `1 more is waiting for you, next <a href="/console/t/`+second+`">`)
	require.NotContains(t, h.as(t, "chen").get(got.url).body, "Your approval is counted", "who was given the address has not approved")
	got = bo.post("/console/t/"+second+"/decide", with(bo.form(second), "verdict", "deny", "comment", "not this month"))
	require.Contains(t, got.body, "Nothing else is waiting for you.")
	require.Contains(t, h.as(t, "ana").get("/console/t/"+second).body, "Denied by bo. <q>not this month</q>", "the requester reads why first")
}

func TestApproverIsWarnedAfterRestore(t *testing.T) {
	t.Parallel()
	h := setup(t)
	before := h.submit(t, "/refunds", "").ID
	signer, err := pg.Open(t.Context(), pg.PoolConfig{URL: h.pool.Config().ConnString(), Role: pg.SignerRole})
	require.NoError(t, err)
	t.Cleanup(signer.Close)
	require.NoError(t, auditlog.NewLog(signer, nil).Report(t.Context(), auditlog.Signer, "it is older than what was published", true))
	require.NoError(t, h.store.LookAtLog(t.Context()))
	after := h.submit(t, "/refunds", "").ID
	bo, warning := h.as(t, "bo"), "This call may already have been sent"
	require.Contains(t, bo.get("/console/t/"+before).body, warning)
	require.NotContains(t, bo.get("/console/t/"+after).body, warning)
}

func TestE2EInboxPagesReachEveryTicket(t *testing.T) {
	t.Parallel()
	h := setup(t)
	var ids []string
	for i := range 27 {
		ids = append(ids, h.submit(t, fmt.Sprintf("/refunds/%d", i), "").ID)
	}
	bo := h.as(t, "bo")
	first, rest := bo.get("/console/").body, bo.get("/console/?from=25").body
	require.Contains(t, first, `<span class="count">27</span>`)
	require.Contains(t, first, `href="?from=25"`)
	for _, id := range ids {
		require.Equal(t, 1, strings.Count(first, "/console/t/"+id)+strings.Count(rest, "/console/t/"+id), "each is on one page")
	}
	ana := h.as(t, "ana") // the requester
	require.Contains(t, ana.get("/console/").body, `href="?older#requests"`)
	older := ana.get("/console/?older").body
	require.NotContains(t, older, "?older")
	require.Contains(t, older, "/console/t/"+ids[0])
}

func TestPageExplainsBreakGlassOnlyAccess(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "match: {upstream: billing}\n", "match: {upstream: billing}\n    break_glass: {from: [sam], announce: \"#general\"}\n", 1))
	sam := h.as(t, "sam")
	page := sam.get("/console/t/" + h.submit(t, "/refunds", "").ID).body
	require.Contains(t, page, "you may break the glass and approve it alone")
	require.Contains(t, page, `value="break_glass"`)
	require.NotContains(t, page, "You can deny this", "there is no button to deny it with")
	long := sam.get("/console/t/" + h.submit(t, "/refunds", `{"note":"`+strings.Repeat("x", 40_000)+`"}`).ID).body
	require.Contains(t, long, `First, <a href="?all=1#call">view the whole call</a>`)
	require.NotContains(t, long, `id="comment"`, "nothing to fill in without a button")
}

func TestE2EBackButtonShowsTheCurrentPage(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	tab := h.openInBrowser(t, "bo", "/console/t/"+id)
	tab.Await("#act", "1 more approval is needed after yours")
	tab.Await("#timeline", "Show every step")
	tab.Click("#timeline summary")
	tab.Await("#timeline", "viewed the call")                                        // no further update is pending
	tab.Run(`dispatchEvent(new PageTransitionEvent("pagehide", {persisted: true}))`) // navigate away
	h.vote(t, id, "chen", approvals.Approve)
	tab.Run(`dispatchEvent(new PageTransitionEvent("pageshow", {persisted: true}))`)
	tab.Await("#act", "The call is sent as soon as you approve")
}

// haltedSwitch is a kill switch that halts all calls.
type haltedSwitch struct{}

func (haltedSwitch) Halted(context.Context) (bool, error)                  { return true, nil }
func (haltedSwitch) Halt(context.Context, approvals.Actor, string) error   { return nil }
func (haltedSwitch) Resume(context.Context, approvals.Actor, string) error { return nil }

func TestE2EOperationsStayCurrentWhileCallsAreHalted(t *testing.T) {
	t.Parallel()
	h := setup(t, func(_ *fixture, c *console.Config) { c.Calls = haltedSwitch{} })
	tab := h.openInBrowser(t, "olga", "/console/operations")
	tab.Await("#state", "No upstream calls are made.")
	h.unknownOutcome(t)
	tab.Run(`document.dispatchEvent(new Event("visibilitychange", {bubbles: true}))`)
	tab.Await("#state", "Calls in doubt")
}

func TestTitleShowsFormResult(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", "").ID
	bo := h.as(t, "bo")
	require.Contains(t, bo.get("/console/t/"+id).body, "<title>POST /refunds")
	require.Contains(t, bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "deny")).body, "<title>Not done: POST /refunds", "it needs a comment")
	require.Contains(t, bo.post("/console/t/"+id+"/decide", with(bo.form(id), "verdict", "approve")).body, "<title>Your approval is counted. POST /refunds")
}

// The return key would submit the form with its first button, which is Deny.
func TestNoCodeInputWithoutPasskey(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "assurance: passkey", "assurance: passkey\n    confirm: code", 1))
	got := h.as(t, "bo").get("/console/t/" + h.submit(t, "/payouts", "").ID).body
	require.Contains(t, got, "This request needs a passkey")
	require.NotContains(t, got, `id="code"`)
}
