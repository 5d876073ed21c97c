package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
)

// draft returns the values of the change form.
func (g *browser) draft(id string) url.Values {
	g.t.Helper()
	page := g.get("/console/t/" + id + "/change")
	require.Equal(g.t, http.StatusOK, page.status)
	require.Contains(g.t, page.body, "<h1>Change the call</h1>")
	t := g.h.ticket(g.t, id)
	return url.Values{"path": {t.Call.Path}, "query": {t.Call.Query}, "body": {string(t.Call.Body)}, "justification": {t.Justification}}
}

func TestE2EChangeSupersedesOpenTicket(t *testing.T) {
	t.Parallel()
	h := setup(t)
	old := h.submit(t, "/refunds?x=1", "{\n \"amount\": 4200\n}")
	bo, ana := h.as(t, "bo"), h.as(t, "ana")
	require.Equal(t, http.StatusOK, bo.post("/console/t/"+old.ID+"/decide", with(bo.form(old.ID), "verdict", "approve")).status)
	require.Contains(t, ana.get("/console/t/"+old.ID).body, `/console/t/`+old.ID+`/change"`)

	form := with(ana.draft(old.ID), "body", "{\r\n \"amount\": 420\r\n}", "justification", "case 991, not the whole of it")
	got := ana.post("/console/t/"+old.ID+"/change", form)
	require.Equal(t, http.StatusOK, got.status, got.body)
	require.Contains(t, got.body, "This is the changed call.")
	was := h.ticket(t, old.ID)
	require.Equal(t, approvals.Cancelled, was.State)
	now := h.ticket(t, was.SupersededBy)
	require.Equal(t, "{\n \"amount\": 420\n}", string(now.Call.Body), "as it was typed, and without what forms do to the ends of lines")
	require.Equal(t, []any{old.ID, "ana", "payroll", old.Call.Headers, "x=1"}, []any{now.Supersedes, now.OnBehalfOf, now.Caller, now.Call.Headers, now.Call.Query})
	require.Empty(t, now.Decisions, "what was said of the old call does not count")
	require.Contains(t, now.Plan.Excluded, "ana")
	dbtest.RequireTrail(t, h.store, now.ID, approvals.EventCreated, approvals.EventViewed)
	require.Contains(t, ana.get("/console/t/"+now.ID).body, "<b>ana</b> submitted the call")

	again := ana.post("/console/t/"+old.ID+"/change", form)
	require.Equal(t, "/console/t/"+now.ID+"?done=change", again.url, "pressed twice, it is one change")
	late := ana.post("/console/t/"+old.ID+"/change", with(form, "body", "{}"))
	require.Equal(t, http.StatusConflict, late.status, "another change comes too late")
	require.Contains(t, late.body, "already cancelled")
	require.Equal(t, "/console/t/"+old.ID, ana.get("/console/t/"+old.ID+"/change").url, "there is nothing left to change")
}

// The idempotency key of a change outlives the shredding of the call.
func TestChangeKeyRevealsNothingOfTheCall(t *testing.T) {
	t.Parallel()
	h := setup(t)
	ana, keys := h.as(t, "ana"), map[string]bool{}
	for range 2 {
		old := h.submit(t, "/refunds", `{"floor":1234}`)
		form := with(ana.draft(old.ID), "body", `{"floor":4321}`)
		require.Equal(t, http.StatusOK, ana.post("/console/t/"+old.ID+"/change", form).status)
		var key string
		require.NoError(t, h.pool.QueryRow(t.Context(), `SELECT key FROM idempotency_keys WHERE ticket_id = $1`, h.ticket(t, old.ID).SupersededBy).Scan(&key))
		keys[key] = true
	}
	require.Len(t, keys, 2, "the same text must not give the same key")
}

func TestChangeRequiresRequester(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", `{"amount":4200}`).ID
	for _, name := range []string{"bo", "olga"} {
		g := h.as(t, name)
		require.NotContains(t, g.get("/console/t/"+id).body, "/change")
		require.Equal(t, http.StatusForbidden, g.get("/console/t/"+id+"/change").status)
		got := g.post("/console/t/"+id+"/change", url.Values{"path": {"/refunds"}, "body": {`{"amount":1}`}})
		require.Equal(t, http.StatusForbidden, got.status, name)
	}
	require.Equal(t, 2, h.ticket(t, id).Refusals, "the attempts are audited")
	require.Equal(t, approvals.Pending, h.ticket(t, id).State)
}

func TestInvalidChangeKeepsTheTicket(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "rules:\n", `rules:
  - {name: free, match: {upstream: billing, methods: [POST], path: /notes}, action: allow}
  - {name: never, match: {upstream: billing, methods: [POST], path: /wipe}, action: deny, reason: "not from here"}
`, 1))
	id := h.submit(t, "/refunds", `{"amount":4200}`).ID
	ana := h.as(t, "ana")
	for what, c := range map[string]struct {
		field, value, says string
		status             int
	}{
		"nothing":                      {"path", "/refunds", "you did not change anything", http.StatusUnprocessableEntity},
		"what is no JSON":              {"body", "{\n\"amount\" 1}", "not valid JSON: line 2", http.StatusUnprocessableEntity},
		"a member twice":               {"body", `{"amount":1,"amount":4200}`, "has a duplicate key", http.StatusUnprocessableEntity},
		"a body that is gone":          {"body", "", "not valid JSON", http.StatusUnprocessableEntity},
		"a way out of the upstream":    {"path", "/../admin", "Not done", http.StatusUnprocessableEntity},
		"a path without a slash":       {"path", "refunds", "Not done", http.StatusUnprocessableEntity},
		"a broken query":               {"query", "a=%zz", "Not done", http.StatusUnprocessableEntity},
		"what nobody is asked about":   {"path", "/notes", "would need no approval", http.StatusConflict},
		"what the policy denies":       {"path", "/wipe", "the policy denies", http.StatusConflict},
		"a body that no form can hold": {"body", `"` + strings.Repeat("x", 16<<10) + `"`, "too long for a form", http.StatusUnprocessableEntity},
	} {
		got := ana.post("/console/t/"+id+"/change", with(ana.draft(id), c.field, c.value))
		require.Equal(t, c.status, got.status, what)
		require.Contains(t, got.body, c.says, what)
		require.Equal(t, approvals.Pending, h.ticket(t, id).State, what)
	}
	h.reload(t, strings.NewReplacer("upstreams: [billing]", "upstreams: [other]", "rules:\n", "  - {name: other, base_url: \"https://other.internal\"}\nrules:\n").Replace(configuration))
	got := ana.post("/console/t/"+id+"/change", with(ana.draft(id), "path", "/refunds/2"))
	require.Equal(t, http.StatusConflict, got.status)
	require.Contains(t, got.body, "payroll is no longer allowed to submit this call")
}

// A browser percent-encodes most bytes, which triples their size.
func TestE2EChangeReportsOversizedInput(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", `{"amount":4200}`).ID
	ana := h.as(t, "ana")
	form := with(ana.draft(id), "body", `"`+strings.Repeat("承", 5<<10)+`"`, "justification", strings.Repeat("認", approvals.MaxJustification))
	require.Equal(t, http.StatusOK, ana.post("/console/t/"+id+"/change", form).status, "all of it is within its limits")

	id = h.submit(t, "/refunds", `{"amount":4200}`).ID
	form = with(ana.draft(id), "body", `"`+strings.Repeat("x", 300<<10)+`"`)
	got := ana.post("/console/t/"+id+"/change", form)
	require.Equal(t, http.StatusRequestEntityTooLarge, got.status)
	require.Contains(t, got.body, "Go back and shorten what you typed")
	require.Equal(t, approvals.Pending, h.ticket(t, id).State)
}

func TestChangeKeepsRedactions(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/secrets?token=t0psecret", `{"card":{"number":"4111111111111111"}}`).ID
	ana := h.as(t, "ana")
	page := ana.get("/console/t/" + id + "/change")
	require.NotContains(t, page.body, "4111111111111111")
	require.NotContains(t, page.body, "t0psecret")
	require.Equal(t, 2, strings.Count(page.body, "parts of it are hidden"))

	form := url.Values{"path": {"/refunds"}, "query": {"token=1"}, "body": {"{}"}, "justification": {"more"}}
	got := ana.post("/console/t/"+id+"/change", form)
	require.Equal(t, http.StatusConflict, got.status)
	require.Contains(t, got.body, "would reveal its hidden parts")
	got = ana.post("/console/t/"+id+"/change", with(form, "path", "/secrets"))
	require.Equal(t, http.StatusOK, got.status)
	now := h.ticket(t, h.ticket(t, id).SupersededBy)
	require.Equal(t, []string{"token=t0psecret", `{"card":{"number":"4111111111111111"}}`}, []string{now.Call.Query, string(now.Call.Body)}, "what is hidden stays as it is")
}

func TestChangeKeepsLineEndings(t *testing.T) {
	t.Parallel()
	h := setup(t)
	mixed := "--x\r\nContent-Disposition: form-data; name=f\r\n\r\none\ntwo\n\r\n--x--\r\n"
	old := h.submit(t, "/files", mixed)
	ana := h.as(t, "ana")
	require.Contains(t, ana.get("/console/t/"+old.ID+"/change").body, "it has mixed line endings")
	form := with(ana.draft(old.ID), "path", "/files/2", "body", strings.ReplaceAll(strings.ReplaceAll(mixed, "\r\n", "\n"), "\n", "\r\n"), "justification", "one\r\ntwo")
	require.Equal(t, http.StatusOK, ana.post("/console/t/"+old.ID+"/change", form).status)
	now := h.ticket(t, h.ticket(t, old.ID).SupersededBy)
	require.Equal(t, []string{"/files/2", mixed, "one\ntwo"}, []string{now.Call.Path, string(now.Call.Body), now.Justification})
}

func TestFormerOwnerCannotChangeCall(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/refunds", `{"amount":4200}`).ID
	ana := h.as(t, "ana")
	form := with(ana.draft(id), "body", `{"amount":1}`)
	h.reload(t, strings.Replace(configuration, "owners: [ana]", "owners: [sam]", 1))
	require.NotContains(t, ana.get("/console/t/"+id).body, "/change")
	require.Equal(t, http.StatusForbidden, ana.get("/console/t/"+id+"/change").status)
	require.Equal(t, http.StatusForbidden, ana.post("/console/t/"+id+"/change", form).status)
	require.Equal(t, approvals.Pending, h.ticket(t, id).State)

	sam := h.as(t, "sam")
	require.Equal(t, http.StatusOK, sam.post("/console/t/"+id+"/change", with(sam.draft(id), "body", `{"amount":1}`)).status)
	require.Subset(t, h.ticket(t, h.ticket(t, id).SupersededBy).Plan.Excluded, []string{"ana", "sam"}, "the earlier requesters still cannot approve it")
}

// The person whom the old call was for stays excluded from deciding. That gives them no right to the new call's
// response.
func TestChangedCallIsHiddenFromEarlierRequester(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submitFor(t, "sam", "/salaries/sam", `{}`).ID
	sam, ana := h.as(t, "sam"), h.as(t, "ana")
	require.Equal(t, http.StatusOK, sam.get("/console/t/"+id).status)
	require.Equal(t, http.StatusOK, ana.post("/console/t/"+id+"/change", with(ana.draft(id), "path", "/salaries/ana")).status)
	now := h.ticket(t, id).SupersededBy
	h.send(t, now)
	h.respond(t, now, `{"salary":4200}`)
	require.Contains(t, ana.get("/console/t/"+now+"/result").body, "4200")
	require.Equal(t, http.StatusNotFound, sam.get("/console/t/"+now+"/result").status)
	require.Equal(t, http.StatusNotFound, sam.get("/console/t/"+now).status)
	require.Equal(t, http.StatusOK, sam.get("/console/t/"+id).status, "the old one was for them")
}
