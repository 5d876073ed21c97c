package console_test

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

// unknownOutcome returns an outcome_unknown ticket.
func (h *fixture) unknownOutcome(t *testing.T) string {
	t.Helper()
	id := h.sent(t)
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) { return x.Abandon(x.Epoch, now) })
	require.Equal(t, approvals.OutcomeUnknown, h.ticket(t, id).State)
	return id
}

// withResponse returns a ticket whose call got a response with this body.
func (h *fixture) withResponse(t *testing.T, body string) string {
	t.Helper()
	id := h.sent(t)
	h.respond(t, id, body)
	return id
}

func (h *fixture) respond(t *testing.T, id, body string) {
	t.Helper()
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		r := &approvals.Result{ResultSummary: approvals.ResultSummary{Status: http.StatusOK, Size: int64(len(body))}, Body: []byte(body)}
		return x.FinishExecution(x.Epoch, "w1", approvals.Outcome{Kind: approvals.Answered, Success: true, Result: r}, now)
	})
}

// sent returns a ticket whose call is being sent.
func (h *fixture) sent(t *testing.T) string {
	t.Helper()
	id := h.submit(t, "/refunds", "").ID
	h.send(t, id)
	return id
}

// send gives a ticket two approvals and commits its send intent.
func (h *fixture) send(t *testing.T, id string) {
	t.Helper()
	h.vote(t, id, "bo", approvals.Approve)
	h.vote(t, id, "chen", approvals.Approve)
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Claim("w1", h.policy().Directory(), x.Plan, now)
	})
	h.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.BeginExecution(x.Epoch, "w1", x.Digest, h.policy().Directory(), x.Plan, now)
	})
}

func TestAuditReadsAsSentences(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "rules:\n", "rules:\n  - {name: free, match: {path: /notes}, action: allow}\n", 1))
	h.submit(t, "/notes", "")
	h.withResponse(t, "{}")
	page := h.as(t, "vera").get("/console/audit").body
	var sentences []string
	for _, match := range regexp.MustCompile(`<td><details><summary>(.*?)</summary>`).FindAllStringSubmatch(page, -1) {
		sentences = append(sentences, plain(response{body: match[1]}))
	}
	all := strings.Join(sentences, "\n")
	require.Regexp(t, `(?s)vera opened a session.*The call succeeded.*chen approved.*Allowed by its rule.*payroll submitted the call`, all)
	require.NotRegexp(t, `ticket\.|session\.|[0-9a-f]{12}|approval needed`, all)
	require.Regexp(t, `(?s)<code>ticket.succeeded</code>.*?<code>[0-9a-f]{64}</code>`, page, "the evidence is folded")
}

func TestAuditTellsAFindingFromItsNoticeToTheCaller(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.advance(t, h.withResponse(t, "{}"), func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		olga := approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "api"}
		tr, err := x.Correct(olga, false, "it bounced", now)
		return tr.WithFindingCallback(x, olga, now), err
	})
	page := plain(h.as(t, "vera").get("/console/audit"))
	require.Equal(t, 1, strings.Count(page, "found that the call had no effect"))
	require.Contains(t, page, "olga recorded the finding for the caller")
}

func TestAuditSearch(t *testing.T) {
	t.Parallel()
	h := setup(t)
	denied, other := h.submit(t, "/refunds", ""), h.submit(t, "/transfers", "")
	h.vote(t, denied.ID, "bo", approvals.Deny)
	vera := h.as(t, "vera")
	for name, search := range map[string]string{
		"by person": "person=bo&type=ticket.decided", "by state": "state=denied", "by ticket": "ticket=" + denied.ID,
		"by text and state": "text=CASE+991&state=denied", "by day and state": "since=" + realTime().UTC().Format(time.DateOnly) + "&state=denied",
		"until a day, with all of it": "until=" + realTime().UTC().Format(time.DateOnly) + "&state=denied",
	} {
		got := vera.get("/console/audit?" + search)
		require.Equal(t, http.StatusOK, got.status, name)
		require.Contains(t, got.body, denied.ID, name)
		require.NotContains(t, got.body, other.ID, name)
	}
	require.Contains(t, vera.get("/console/audit?caller=nobody").body, "No events match")
	wrong := vera.get("/console/audit?since=yesterday")
	require.Equal(t, http.StatusBadRequest, wrong.status)
	require.Contains(t, wrong.body, "must be a day")
	require.Contains(t, wrong.body, `value="yesterday"`, "what was typed is still there")
}

func TestE2EAuditPagesMissNoEvent(t *testing.T) {
	t.Parallel()
	h := setup(t)
	want := make(map[string]bool)
	for range 60 {
		want[h.submit(t, "/refunds", "").ID] = true
	}
	vera := h.as(t, "vera")
	for page := "?type=ticket.created"; page != ""; {
		got := vera.get("/console/audit" + page).body
		for id := range want {
			if strings.Contains(got, id) {
				delete(want, id)
			}
		}
		_, after, more := strings.Cut(got, `<a class="button" href="`)
		if page = ""; more {
			page, _, _ = strings.Cut(after, `"`)
			page = strings.ReplaceAll(page, "&amp;", "&")
		}
	}
	require.Empty(t, want)
}

func TestTryCallWritesNothing(t *testing.T) {
	t.Parallel()
	h := setup(t)
	vera := h.as(t, "vera")
	require.Contains(t, vera.get("/console/policies").body, "1 approval from security")
	got := vera.post("/console/policies", url.Values{"caller": {"payroll"}, "method": {"POST"}, "upstream": {"billing"}, "path": {"/transfers?a=b"}, "body": {`{"amount": 1}`}})
	require.Equal(t, http.StatusOK, got.status)
	for _, part := range []string{`<p><span class="stamp wait">needs approval`, "by rule <b>coded</b>", `class="can">bo`} {
		require.Contains(t, got.body, part)
	}
	require.NotContains(t, got.body, `class="can">ana`, "she owns the caller")
	none := vera.post("/console/policies", url.Values{"caller": {"payroll"}, "method": {"POST"}, "upstream": {"billing"}, "path": {"transfers"}})
	require.Contains(t, none.body, "Enter an upstream and a path that begins with /")
	unknown := vera.post("/console/policies", url.Values{"caller": {"payroll"}, "method": {"POST"}, "upstream": {"biling"}, "path": {"/transfers"}})
	require.Contains(t, unknown.body, "There is no upstream &#34;biling&#34;. Choose one of: billing.")
	tickets, err := h.store.Tickets(t.Context(), tickets.Filter{Limit: 1})
	require.NoError(t, err)
	require.Empty(t, tickets)
}

func TestBacktestReplaysRecordedCalls(t *testing.T) {
	t.Parallel()
	h := setup(t)
	x := h.submit(t, "/refunds", "")
	vera := h.as(t, "vera")
	vera.get("/console/policies/backtest")
	looser := strings.Replace(configuration, "approvals: 2", "approvals: 1", 1)
	looser += strings.Repeat("# as long as real ones are\n", 10_000)
	got := vera.post("/console/policies/backtest", url.Values{"policy": {looser}, "days": {"7"}})
	require.Equal(t, http.StatusOK, got.status)
	require.Contains(t, got.body, "looser")
	require.Contains(t, got.body, "/console/t/"+x.ID)
	broken := vera.post("/console/policies/backtest", url.Values{"policy": {"rules: [{name: x, mtach: {}}]"}, "days": {"7"}})
	require.Equal(t, http.StatusOK, broken.status)
	require.Contains(t, broken.body, "policy.yaml:1", "the mistake is named with its place")
}

func TestOperatorResolvesUnknownOutcome(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.unknownOutcome(t)
	vera, olga := h.as(t, "vera"), h.as(t, "olga")
	require.NotContains(t, vera.get("/console/operations").body, "They took effect", "auditors look only")
	require.Contains(t, olga.get("/console/operations").body, "They took effect")
	require.NotContains(t, vera.get("/console/t/"+id).body, "It took effect")
	require.Contains(t, olga.get("/console/t/"+id).body, "It took effect", "the ticket's own page asks as well")
	require.Equal(t, http.StatusUnprocessableEntity, olga.post("/console/t/"+id+"/resolve", url.Values{"outcome": {"succeeded"}}).status, "without a reason")
	require.Equal(t, http.StatusBadRequest, olga.post("/console/t/"+id+"/resolve", url.Values{"reason": {"seen"}}).status, "without an outcome")
	require.Equal(t, approvals.OutcomeUnknown, h.ticket(t, id).State)
	got := olga.post("/console/t/"+id+"/resolve", url.Values{"outcome": {"succeeded"}, "reason": {"it is in the upstream's log"}})
	require.Equal(t, http.StatusOK, got.status)
	require.Equal(t, approvals.Succeeded, h.ticket(t, id).State)
	require.Contains(t, h.as(t, "vera").get("/console/audit?type=ticket.resolved").body, "upstream&#39;s log")
}

func TestE2EResponseIsShownLaidOutAndRaw(t *testing.T) {
	t.Parallel()
	h := setup(t)
	ana := h.as(t, "ana")
	got := ana.get("/console/t/" + h.withResponse(t, `{"refund":"re_1","lines":[1,2]}`) + "/result").body
	require.Contains(t, got, "<summary>&#34;lines&#34;: [</summary>")
	require.Contains(t, got, `{&#34;refund&#34;:&#34;re_1&#34;,&#34;lines&#34;:[1,2]}</pre>`)
	long := ana.get("/console/t/" + h.withResponse(t, `["`+strings.Repeat("x", 1<<17)+`"]`) + "/result").body
	require.NotContains(t, long, "byte for byte", "a part of an answer is no JSON")
	require.Contains(t, long, "Only the beginning is shown")
	require.Less(t, len(long), maxPageBytes)
}

func TestDisableAndEnableEndpoint(t *testing.T) {
	t.Parallel()
	h := setup(t)
	require.NoError(t, h.store.SyncEndpoints(t.Context(), []callbacks.EndpointSpec{{Caller: "payroll", Origin: "https://payroll.example.com:443", Waived: true}}))
	id := callbacks.EndpointID("payroll", "https://payroll.example.com:443")
	olga := h.as(t, "olga")
	require.Contains(t, olga.get("/console/operations").body, "Switch off")
	got := olga.post("/console/operations/receivers/"+id, url.Values{"to": {"off"}, "reason": {"it moves house"}}).body
	for _, text := range []string{"Switch on", "it moves house", "The receiver is switched off."} {
		require.Contains(t, got, text)
	}
	e, err := h.store.EndpointByID(t.Context(), id)
	require.NoError(t, err)
	require.True(t, e.Disabled())
	require.Equal(t, "olga", e.DisabledBy)
	require.Equal(t, http.StatusBadRequest, olga.post("/console/operations/receivers/"+id, url.Values{}).status)
	require.Contains(t, olga.post("/console/operations/receivers/"+id, url.Values{"to": {"on"}}).body, "Switch off")
}

func TestRedeliverExhaustedCallback(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.callback = &approvals.Callback{URL: "https://payroll.example.com/outcomes"}
	require.NoError(t, h.store.SyncEndpoints(t.Context(), []callbacks.EndpointSpec{{Caller: "payroll", Origin: "https://payroll.example.com:443", Waived: true}}))
	id := h.submit(t, "/refunds", "").ID
	h.vote(t, id, "bo", approvals.Deny)
	_, err := h.pool.Exec(t.Context(), `UPDATE deliveries SET state = 'exhausted', attempts = 10, next_attempt_at = NULL WHERE ticket_id = $1`, id)
	require.NoError(t, err)
	olga := h.as(t, "olga")
	page := olga.get("/console/operations").body
	require.Contains(t, page, "https://payroll.example.com/outcomes", "where it should have gone")
	owed, err := h.store.Deliveries(t.Context(), callbacks.DeliveryFilter{TicketID: id, Limit: 10})
	require.NoError(t, err)
	require.Len(t, owed, 1)
	require.NotContains(t, olga.post("/console/operations/deliveries/"+owed[0].MessageID, url.Values{}).body, "Callbacks given up")
	olga.post("/console/operations/receivers/"+owed[0].EndpointID, url.Values{"to": {"off"}})
	refused := olga.post("/console/operations/deliveries/"+owed[0].MessageID, url.Values{})
	require.Equal(t, http.StatusConflict, refused.status)
	require.Contains(t, refused.body, "The receiver is switched off")

	h.callback = &approvals.Callback{URL: "https://removed.example.com/outcomes"}
	require.NoError(t, h.store.SyncEndpoints(t.Context(), []callbacks.EndpointSpec{{Caller: "payroll", Origin: "https://removed.example.com:443", Waived: true}}))
	id = h.submit(t, "/refunds/2", "").ID
	h.vote(t, id, "bo", approvals.Deny)
	owed, err = h.store.Deliveries(t.Context(), callbacks.DeliveryFilter{TicketID: id, Limit: 10})
	require.NoError(t, err)
	require.Contains(t, olga.post("/console/operations/deliveries/"+owed[0].MessageID, url.Values{}).body, "removed from the configuration")
}

func TestFiguresShowApprovalsThatWereTooFast(t *testing.T) {
	t.Parallel()
	h := setup(t)
	vera := h.as(t, "vera")
	require.Contains(t, vera.get("/console/figures").body, "No tickets were submitted")
	x := h.submit(t, "/transfers", "")
	h.vote(t, x.ID, "bo", approvals.Approve)
	got := vera.get("/console/figures?days=7").body
	require.Contains(t, got, "1 ticket, at most 1 a day")
	require.Contains(t, got, `<span class="stamp bad">1 of 1</span>`)
	require.Equal(t, http.StatusBadRequest, vera.get("/console/figures?days=8").status)
}

func TestVerifyReceipt(t *testing.T) {
	t.Parallel()
	h := setup(t)
	x := h.submit(t, "/transfers", "")
	h.vote(t, x.ID, "bo", approvals.Approve)
	x = h.ticket(t, x.ID)
	signer := dbtest.Signer(t)
	text, err := audit.NewReceipt(x, approvals.Event{TicketID: x.ID, Type: approvals.EventExecuting, Seq: 4, At: x.UpdatedAt, State: approvals.Executing}, audit.Hash{1}).Sign(signer, "")
	require.NoError(t, err)
	sam := h.as(t, "sam")
	sam.get("/console/audit/receipt")
	good := sam.post("/console/audit/receipt", url.Values{"receipt": {text}, "key": {signer.Public()}}).body
	require.Contains(t, good, "The signature is valid")
	require.Contains(t, good, "bo: approve by api")
	forged := strings.Replace(text, ".", ".e", 1)
	for name, form := range map[string]url.Values{
		"changed": {"receipt": {forged}, "key": {signer.Public()}}, "nothing": {"receipt": {""}, "key": {signer.Public()}},
		"under another key": {"receipt": {text}, "key": {otherKey(t)}},
	} {
		require.Contains(t, sam.post("/console/audit/receipt", form).body, "Do not rely on this receipt", name)
	}
	require.Contains(t, sam.post("/console/audit/receipt", url.Values{"receipt": {text}, "key": {"none"}}).body, "The key is not valid")
}

func otherKey(t *testing.T) string {
	t.Helper()
	_, public, err := audit.NewKey("test/events")
	require.NoError(t, err)
	return public
}

// An auditor who could run their own conditions on recorded calls could guess a redacted value letter by letter.
func TestBacktestCannotProbeRedactedValues(t *testing.T) {
	t.Parallel()
	h := setup(t)
	id := h.submit(t, "/secrets?token=t0p", `{"card":{"number":"4111111111111111"}}`).ID
	open := h.submit(t, "/refunds", `{"amount":42}`).ID
	vera := h.as(t, "vera")
	replay := func(what, by string) string {
		text := strings.Replace(configuration, what, by, 1)
		require.NotEqual(t, configuration, text)
		got := vera.post("/console/policies/backtest", url.Values{"policy": {text}, "days": {"7"}})
		require.Equal(t, http.StatusOK, got.status)
		require.Contains(t, got.body, "unchanged</h2>")
		return got.body
	}
	asks := func(path, when string) string {
		return replay("rules:\n", "rules:\n  - {name: oracle, match: {upstream: billing, methods: [POST], path: "+path+", when: '"+when+"'}, action: deny}\n")
	}
	for _, when := range []string{`body.card.number.startsWith("4")`, `query.token == "t0p"`, `size(query) > 0`} {
		body := asks("/secrets", when)
		require.NotContains(t, body, "/console/t/"+id, when)
		require.Contains(t, body, "1 call was skipped", when)
	}
	require.Contains(t, asks("/refunds", "body.amount == 42"), "/console/t/"+open, "what everybody sees can be asked about")
	const one = "query.token]\n    stages: [{name: one, need: [{from: [security], approvals: "
	require.Contains(t, replay(one+"1", one+"2"), "/console/t/"+id, "without a new condition nothing is found out")
}

// Python escapes every non-ASCII character in JSON.
func TestUnicodeEscapesAreDecoded(t *testing.T) {
	t.Parallel()
	h := setup(t)
	const body = `{"name": "M\u00fcller \u6771\u4eac \ud83d\ude80", "odd": "\u202e \u0022 \\u00fc \ud83d", "owed": ["\u05d0\u05e0\u05d4", 1, "\u05d3\u05df", 2]}`
	pages := map[string]string{
		"the call":   h.as(t, "bo").get("/console/t/" + h.submit(t, "/refunds", body).ID).body,
		"its answer": h.as(t, "ana").get("/console/t/" + h.withResponse(t, body) + "/result").body,
	}
	for what, page := range pages {
		page = html.UnescapeString(page)
		require.Contains(t, page, `"name": "Müller 東京 🚀"`, what)
		require.Contains(t, page, `"odd": "\u202e \u0022 \\u00fc \ud83d"`, "%s: what has no ink, or would be something else", what)
		require.Contains(t, page, "<p>\"\u200eאנה\u200e\",</p><p>1,</p>", what)
		require.Contains(t, page, body, "%s: byte for byte", what)
	}
}

func TestOperatorResolvesTheTickedCalls(t *testing.T) {
	t.Parallel()
	h := setup(t)
	first, second, left, settled := h.unknownOutcome(t), h.unknownOutcome(t), h.unknownOutcome(t), h.withResponse(t, "{}")
	olga := h.as(t, "olga")
	require.NotContains(t, olga.get("/console/operations").body, " checked>")
	form := url.Values{"outcome": {"failed"}, "reason": {" "}, "row": {first, settled, second}}
	got := olga.post("/console/operations", form)
	require.Contains(t, got.body, "Nothing was recorded: the reason is empty.")
	require.Equal(t, 2, strings.Count(got.body, " checked>"), "the selection is kept")

	form.Set("reason", "not in the ledger")
	got = olga.post("/console/operations", form)
	require.Equal(t, http.StatusConflict, got.status)
	require.Contains(t, got.body, "recorded for 2 of 3 selected")
	require.Contains(t, got.body, settled+"</a>: the outcome is not unknown")
	require.Equal(t, approvals.Failed, h.ticket(t, second).State)

	form["row"] = []string{left}
	for n := range 201 {
		form.Add("row", fmt.Sprintf("%s%03d%s", left[:24], n, left[27:]))
	}
	require.Contains(t, olga.post("/console/operations", form).body, "Select from 1 to 200 calls.")
	require.Equal(t, approvals.OutcomeUnknown, h.ticket(t, left).State)
}
