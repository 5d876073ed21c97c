package console_test

import (
	"crypto/sha256"
	"encoding/csv"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/test/browsertest"
)

// listsConfiguration adds Slack, a budget, a grant and summaries.
var listsConfiguration = `slack: {bot_token: env:BOT, mode: socket, app_token: env:APP, team_ids: [T0123ABCD], app_id: A0123ABCD, channel: "#c"}` +
	strings.Replace(configuration, "rules:\n", `rules:
  - name: emergencies
    match: {upstream: billing, methods: [POST], path: /emergencies}
    break_glass: {from: [olga], announce: "#c"}
    stages: [{name: one, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
  - {name: small-credits, match: {upstream: billing, methods: [POST], path: /credits}, action: allow, budget: {sum: body.amount, max: 5000, per: 24h}}
  - {name: few-reminders, match: {upstream: billing, methods: [POST], path: /reminders}, action: allow, budget: {calls: 20, per: 1h}}
  - name: retries
    match: {upstream: billing, methods: [POST], path: /retries}
    grants: {max_duration: 1h, max_calls: 50}
    stages: [{name: one, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
  - name: erasures
    match: {upstream: billing, methods: [POST], path: /erasures}
    summary: {title: "Erase customer {{ body.customer }}"}
    stages: [{name: one, need: [{from: [security], approvals: 1}], notify: {channel: "#c"}}]
`, 1)

func setupLists(t *testing.T) *fixture {
	t.Helper()
	h := setup(t)
	h.reload(t, listsConfiguration)
	return h
}

// open submits a POST as the gate does, with its summary and its budgets.
func (h *fixture) open(t *testing.T, path, body, why string, change ...func(*tickets.SubmitRequest)) string {
	t.Helper()
	id, config := approvals.TicketID(uuid.Must(uuid.NewV7())), h.policy()
	caller, _ := config.Caller("payroll")
	call := approvals.Call{Upstream: "billing", Method: http.MethodPost, Path: path, Body: []byte(body), Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}}}
	r := tickets.SubmitRequest{
		Submission: approvals.Submission{ID: id, Caller: caller.Name, Justification: why, Call: call},
		Plan:       config.Plan(caller, "", call, realTime()), Candidates: config.BudgetPlans(caller, "", call, realTime(), time.Time{}),
		Directory: config.Directory(), Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
	}
	r.Submission.Summary = config.Summarize(r.Plan, r.Submission, realTime())
	for _, f := range change {
		f(&r)
	}
	_, err := h.store.Submit(t.Context(), r)
	require.NoError(t, err, "submit %s", path)
	return id
}

// grantWithUse returns a ticket on which bo gave a standing approval, and one that it covered.
func (h *fixture) grantWithUse(t *testing.T) (owner, use string) {
	t.Helper()
	owner = h.open(t, "/retries", "{}", "the first retry")
	h.advance(t, owner, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: x.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 10}}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "api"}, d, h.policy().Directory(), now)
	})
	use = h.open(t, "/retries", "{}", "the second retry")
	require.True(t, h.ticket(t, use).UsesGrant())
	return owner, use
}

// running returns a run that was approved and started.
func (h *fixture) running(t *testing.T) string {
	t.Helper()
	command := []string{"terraform", "apply"}
	id := h.open(t, "/transfers", "{}", "release 12", func(r *tickets.SubmitRequest) {
		r.Submission.Call = approvals.RunRequest{Command: command}.Call("deploy")
		r.Plan.Rule, r.Plan.Run = "deploy", &approvals.RunScope{Name: "deploy", Covers: []approvals.RunCover{{Rule: "erasures"}}, MaxDuration: time.Hour, MaxCalls: 100, Digest: "d"}
	})
	h.vote(t, id, "bo", approvals.Approve)
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.StartRun(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll", Via: "api"}, approvals.RunStart{Nonce: "n", Command: command}, h.policy().Directory(), x.Plan, now)
	})
	return id
}

// backdate changes rows of tickets behind the back of their guards.
func (h *fixture) backdate(t *testing.T, sql string) {
	t.Helper()
	tx := dbtest.Hold(t, h.pool, `SET LOCAL ROLE NONE; SET LOCAL session_replication_role = replica; `+sql)
	require.NoError(t, tx.Commit(t.Context()))
}

var (
	tags       = regexp.MustCompile(`<[^>]*>`)
	ticketLink = regexp.MustCompile(`(?:<td><a|<a class="item") href="/console/t/(tkt_\w+)">`)
)

// plain returns a page's text on one line.
func plain(got response) string {
	return strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(got.body, " "))), " ")
}

func listed(got response) (ids []string) {
	for _, m := range ticketLink.FindAllStringSubmatch(got.body, -1) {
		ids = append(ids, m[1])
	}
	return ids
}

// onlyRow returns the values of a CSV with one ticket, by column.
func onlyRow(t *testing.T, file response) map[string]string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(file.body, "\ufeff"))).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 2)
	row := make(map[string]string)
	for i, name := range rows[0] {
		row[name] = rows[1][i]
	}
	return row
}

func TestTicketList(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	erasure := h.open(t, "/erasures", `{"customer":"cus_42"}`, `=HYPERLINK("x") <b>`)
	h.vote(t, erasure, "chen", approvals.Deny)
	owner, use := h.grantWithUse(t)
	credit := h.open(t, "/credits", `{"amount":100}`, "goodwill for cus_42")
	vera, bo := h.as(t, "vera"), h.as(t, "bo")

	all := vera.get("/console/tickets")
	require.Equal(t, []string{credit, use, owner, erasure}, listed(all))
	require.Contains(t, plain(all), `Erase customer cus_42 =HYPERLINK("x") <b> payroll denied by chen`)
	require.Contains(t, plain(all), "payroll bo (standing approval)")
	require.Contains(t, all.body, `href="/console/tickets?took_effect=unknown">In doubt`)
	require.Empty(t, listed(vera.get("/console/tickets?state=pending,needs_info")))
	found := vera.get("/console/tickets?q=cus_42&state=&rule=")
	require.Equal(t, "/console/tickets?q=cus_42", found.url, "the address can be given to the API")
	require.Equal(t, []string{credit, erasure}, listed(found))
	require.Equal(t, []string{use, owner}, listed(vera.get("/console/tickets?person=bo")))
	require.Equal(t, []string{owner, erasure}, listed(vera.get("/console/tickets?older_than="+use)))
	require.Equal(t, []string{erasure}, listed(bo.get("/console/tickets?q=cus_42")), "bo is not asked about credits")
	require.NotContains(t, bo.get("/console/tickets").body, "small-credits")
	require.Empty(t, listed(h.as(t, "sam").get("/console/tickets")))
	for query, want := range map[string]string{"state=open": `there is no state "open"`, "created_after=soon": "must be a time", "older_than=x": "must be the id of a ticket"} {
		got := vera.get("/console/tickets?" + query)
		require.Equal(t, http.StatusBadRequest, got.status, query)
		require.Contains(t, plain(got), want)
	}

	require.Subset(t, onlyRow(t, bo.get("/console/tickets.csv?q=cus_42")), map[string]string{
		"ticket": erasure, "title": "Erase customer cus_42", "rule": "erasures", "denied_by": "chen", "state": "denied", "justification": `'=HYPERLINK("x") <b>`,
	})
	recorded := strings.Join(h.serviceEvents(t, "audit"), "\n")
	require.Contains(t, recorded, "tickets.exported")
	require.NotContains(t, recorded, "cus_42")
}

func TestTicketListMarksABreakGlassAndKeepsTextAsText(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	h.vote(t, h.open(t, "/emergencies", "{}", "0012345"), "olga", approvals.GlassBroken)
	h.open(t, "/erasures", `{"customer":"cus_\u0430cme"}`, "")
	vera := h.as(t, "vera")
	require.Contains(t, plain(vera.get("/console/tickets")), "break glass: olga")
	row := onlyRow(t, vera.get("/console/tickets.csv?rule=emergencies"))
	require.Subset(t, row, map[string]string{"approved_by": "olga", "approved_through": "break glass", "justification": "'0012345"})
	require.Regexp(t, `^[\d.]+$`, row["waited_seconds"], "a number stays a number")
	require.Subset(t, onlyRow(t, vera.get("/console/tickets.csv?rule=erasures")), map[string]string{"title": `Erase customer cus_\u0430cme`, "approved_through": ""})
}

func TestTicketListPointsOutDoubtfulFilters(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	vera := h.as(t, "vera")
	for query, want := range map[string]string{
		"rule=refnd": `has no rule "refnd"`, "upstream=biling": `has no upstream "biling"`, "caller=x": `has no caller "x"`, "person=bob": `has no person "bob"`,
		"created_after=2026-01-01&created_before=2026-01-01": "The period is empty",
	} {
		require.Contains(t, plain(vera.get("/console/tickets?"+query)), want)
	}
	require.NotContains(t, vera.get("/console/tickets?rule=coded&person=bo@example.com&created_before=2026-01-01").body, `class="notice"`)
	limited := plain(h.as(t, "bo").get("/console/tickets?rule=refnd"))
	require.Contains(t, limited, "Check the spelling")
	require.NotContains(t, limited, "has no rule", "bo may not read the policy")
}

func TestTryCallNamesOpenStandingApprovals(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	vera := h.as(t, "vera")
	try := func(path string) string {
		return vera.post("/console/policies", url.Values{"caller": {"payroll"}, "method": {"POST"}, "upstream": {"billing"}, "path": {path}}).body
	}
	require.NotContains(t, try("/retries"), "sent without asking if")
	owner, _ := h.grantWithUse(t)
	require.Contains(t, try("/retries"), "sent without asking if a standing approval covers it")
	require.Contains(t, try("/retries"), owner)
	require.NotContains(t, try("/erasures"), owner)
}

func TestShreddedTicketSaysWhatStays(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.withResponse(t, "{}")
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Shred(approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "api"}, "erasure", now)
	})
	page := plain(h.as(t, "vera").get("/console/t/" + id))
	require.Contains(t, page, "Its path, query, justification, metadata and comments stay")
	require.NotContains(t, page, "No one can approve")
}

func TestCallUnderARunIsNoCard(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	run := h.running(t)
	h.open(t, "/erasures", `{"customer":"cus_1"}`, "", func(r *tickets.SubmitRequest) { r.Plan.InRun = &approvals.RunRef{ID: run, Name: "deploy", Digest: "d"} })
	vera := h.as(t, "vera")
	require.Contains(t, plain(vera.get("/console/figures")), "erasures 0 none yet 0 none yet 1")
	require.Contains(t, plain(vera.get("/console/tickets")), "payroll bo (run)")
	inbox := plain(h.as(t, "bo").get("/console/"))
	require.Contains(t, inbox, "Run deploy")
	require.NotContains(t, inbox, "→ ·", "a run has no upstream")
}

func TestE2EInForce(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	olga := h.as(t, "olga")
	empty := plain(olga.get("/console/in-force"))
	for _, want := range []string{"key : no recorded use", "olga operator", "ana security payroll"} {
		require.Contains(t, empty, want)
	}
	require.Contains(t, plain(olga.get("/console/operations")), "no recent tickets")
	owner, _ := h.grantWithUse(t)
	run := h.running(t)
	h.open(t, "/credits", `{"amount":4200}`, "")
	h.withResponse(t, "{}")
	h.store.NoteKeyUse(sha256.Sum256([]byte("test2")), time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC))
	got := olga.get("/console/in-force")
	require.Equal(t, []string{owner, run}, listed(got))
	for _, want := range []string{"payroll bo 1 of 10", "payroll bo 0 of 100", "20 calls per hour", "payroll 4200 of 5000", "last used 2 Mar 2026, 09:00 UTC"} {
		require.Contains(t, plain(got), want)
	}
	require.Regexp(t, "responding .* 0 of 1 call", plain(olga.get("/console/operations")))
	require.NotContains(t, h.as(t, "vera").get("/console/in-force").body, "/revoke", "an auditor only reads")

	h.unknownOutcome(t)
	olga.post("/console/t/"+owner+"/revoke", url.Values{})
	olga.post("/console/t/"+run+"/revoke", url.Values{})
	got = olga.get("/console/in-force")
	require.Empty(t, listed(got))
	require.Contains(t, plain(olga.get("/console/operations")), "last call failed worker lost")
}

func TestResolvedCallStaysAFaultOfItsUpstream(t *testing.T) {
	t.Parallel()
	h := setup(t)
	for _, tookEffect := range []bool{false, true} {
		h.advance(t, h.unknownOutcome(t), func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.Resolve(approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "api"}, tookEffect, "by the ledger", now)
		})
	}
	require.Regexp(t, "last call failed no answer .* 2 of 2 calls", plain(h.as(t, "olga").get("/console/operations")))
}

func TestOperationsShowSlackAsAllProcessesSeeIt(t *testing.T) {
	t.Parallel()
	h := setup(t)
	vera, ctx := h.as(t, "vera"), t.Context()
	shows := func(words ...string) {
		t.Helper()
		page := plain(vera.get("/console/operations"))
		for _, want := range words {
			require.Contains(t, page, want)
		}
	}
	shows("Slack is not configured")
	h.reload(t, listsConfiguration)
	shows("No process is sending", "not connected")
	other := dbtest.Store(t, h.pool, &dbtest.Outbox{})
	_, err := other.HoldSender(ctx, "other", time.Hour)
	require.NoError(t, err)
	require.NoError(t, other.ReportSocket(ctx, time.Hour))
	shows("Messages to Slack working", "Clicks from Slack connected")
	require.NoError(t, other.PutSenderStatus(ctx, "other", slackstate.SenderStatus{Open: true, Reason: "invalid_auth"}))
	require.NoError(t, other.ReportSocket(ctx, -time.Second))
	shows("failing invalid_auth", "not connected")
	require.NoError(t, other.ReportProcess(ctx, execution.Process{ID: execution.NewProcessID(), Host: "api", PID: 7, Version: "1", Works: true}))
	require.NoError(t, other.LeaveSender(ctx, "other")) // as during a long outage
	shows("failing invalid_auth")
	require.NoError(t, other.ReportSharedApp(ctx, true))
	shows("Another installation is connected")
}

// wasteAttention gives the rule erasures five approvals of two seconds, and the rule coded two expiries in five cards.
func (h *fixture) wasteAttention(t *testing.T) {
	t.Helper()
	for i := range 5 {
		h.vote(t, h.open(t, "/erasures", fmt.Sprintf(`{"customer":"cus_4%d"}`, i), "asked for erasure"), "bo", approvals.Approve)
		id := h.open(t, "/transfers", "{}", "month end")
		if i < 3 {
			h.vote(t, id, "chen", map[int]approvals.Verdict{0: approvals.Approve, 1: approvals.Approve, 2: approvals.Deny}[i])
		}
	}
	h.grantWithUse(t)
	h.backdate(t, `UPDATE tickets SET state = 'expired', finished_at = now(), wake_at = NULL WHERE state = 'pending';
		UPDATE tickets SET approved_at = created_at + interval '2 s' WHERE id IN (SELECT ticket_id FROM decisions WHERE verdict = 'approve')`)
}

func TestE2EFiguresShowWhereAttentionIsWasted(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	h.wasteAttention(t)
	vera := h.as(t, "vera")
	got := vera.get("/console/figures")
	for _, want := range []string{
		"erasures 5 100% (5 of 5) 0 2 s 0", "coded 5 40% (2 of 5) 2 2 s 0", "erasures is always approved within seconds", "coded often expires: 2 of 5 calls did not get enough approvals in time",
		"retries 1 100% (1 of 1) 0 2 s 1", // the call under the grant is no card, and no approval in 0 s
	} {
		require.Contains(t, plain(got), want)
	}
	require.Equal(t, 2, strings.Count(got.body, "notice advice"))
	require.Contains(t, got.body, `<rect class="denied"`)
	link := regexp.MustCompile(`href="([^"]+)">2 of 5 calls`).FindStringSubmatch(got.body)
	require.Len(t, listed(vera.get(html.UnescapeString(link[1]))), 2)
}

func TestE2ETicketsInForceAndFiguresInABrowser(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	h.withResponse(t, "{}")
	h.wasteAttention(t)
	h.open(t, "/credits", `{"amount":4200}`, "goodwill for cus_42")
	h.open(t, "/customers/cus_42/subscriptions/sub_1PzXk2LkdIwHu7ix8jQ4mN0a/cancel", "{}", "the customer called twice and asked us to cancel everything at the end of the month")
	h.running(t)
	h.store.NoteKeyUse(sha256.Sum256([]byte("test2")), realTime())
	for look, size := range map[string]browsertest.Size{"desktop": {Width: 1280, Height: 1000}, "phone": {Width: 390, Height: 1400, Dark: true}} {
		tab := browsertest.Open(t, h.url+"/console/", size)
		tab.Click(`button[value="olga"]`)
		tab.AwaitNone(".people")
		for path, words := range map[string]string{
			"tickets": "Erase customer cus_42", "tickets?state=denied,expired": "month end", "in-force": "4200 of 5000", "figures?days=30": "often expires", "operations": "not connected",
		} {
			tab.Go(h.url + "/console/" + path)
			tab.Await("main", words)
			tab.Screenshot(strings.NewReplacer("?", "-", "=", "-", ",", "-").Replace(path) + "-" + look)
			tab.RequireAccessible(path + " " + look)
			tab.RequireWhole(path + " " + look)
		}
	}

	tab := h.openInBrowser(t, "olga", "/console/figures")
	tab.Click(".chart rect.denied")
	require.NotContains(t, tab.Await(".tickets", "denied", "chen"), "expired")
	tab.Go(h.url + "/console/tickets")
	tab.Type("#q", "cus_42\r")
	tab.Await(".note", "are not searched")
	require.NotContains(t, tab.Await(".tickets", "Erase customer cus_42", "goodwill"), "cus_41")
	tab.Go(h.url + "/console/in-force")
	tab.Click(`[aria-labelledby="grants"] summary`)
	tab.Press(`//*[@aria-labelledby="grants"]`, "Revoke")
	tab.Await("#grant", "revoked")
}

func TestE2ESearchSaysThatItSawPartOfTheHistory(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	old := h.open(t, "/erasures", `{"customer":"cus_42"}`, "")
	h.backdate(t, `INSERT INTO tickets SELECT x.* FROM tickets t, generate_series(1, 20000) n,
		jsonb_populate_record(t, jsonb_build_object('id', 'tkt_7' || lpad(n::text, 24, '0') || '0')) x`) // newer rows without calls, which match nothing
	tab := h.openInBrowser(t, "vera", "/console/tickets")
	tab.Go(h.url + "/console/tickets?q=cus_42")
	tab.Await("#partial", "only part of the history")
	tab.Click("#partial a")
	tab.Await(".tickets", "Erase customer cus_42")
	tab.AwaitNone("#partial")
	require.Contains(t, h.as(t, "vera").get("/console/tickets.csv?q=cus_42").body, old, "the file covers the whole history")
}

func TestOperationsListEveryCallThatTheyCount(t *testing.T) {
	t.Parallel()
	h := setup(t)
	var ids []string
	for range 26 {
		ids = append(ids, h.unknownOutcome(t))
	}
	page := h.as(t, "vera").get("/console/operations")
	require.Contains(t, plain(page), "did they take effect? 26")
	for _, id := range ids {
		require.Contains(t, page.body, `href="/console/t/`+id+`"`)
	}
}

func TestDownloadHasAColumnForEachNameInAReport(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "rules:\n", `rules:
  - {name: reported, match: {path: /reported}, action: allow, report: {value: body.value, "=big": body.value == 5}}
`, 1))
	vera := h.as(t, "vera")
	for body, want := range map[string]string{
		`4900`: "4900", `-12.5`: "-12.5", `"0042"`: "'0042", `"12345678901234567890"`: "'12345678901234567890", `"-1+cmd"`: "'-1+cmd", `null`: "",
	} {
		id := h.open(t, "/reported", `{"value":`+body+`}`, "", func(r *tickets.SubmitRequest) {
			r.Plan, _ = h.policy().WithReports(r.Plan, nil, r.Submission, realTime())
		})
		got := vera.get("/console/tickets.csv?q=" + id)
		require.Equal(t, want, onlyRow(t, got)["report.value"], body)
		require.Contains(t, got.body, `,result_truncated,"report.=big","report.value",took_effect,sent_at,found_at,derived_key`+"\r\n")
	}
}

func TestEndedTicketShowsNoStandingApprovalThatWasOnlyOffered(t *testing.T) {
	t.Parallel()
	h := setupLists(t)
	id, ana := h.open(t, "/retries", "{}", ""), h.as(t, "ana")
	require.Contains(t, ana.get("/console/t/"+id).body, "Similar calls")
	h.vote(t, id, "bo", approvals.Approve)
	require.NotContains(t, ana.get("/console/t/"+id).body, "Similar calls")
}
