package screens

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/test/browsertest"
)

// uniqueRefunds turns on the rule that init writes as a comment. An amount stands for an invoice.
var uniqueRefunds = []string{
	"  # - name: one-payout", "  - name: one-payout", "  #   continue:", "    continue:", "  #   unique:", "    unique:",
	`  #   match: {upstream: "billing", methods: [POST], path: /payouts}`, "    match: {upstream: billing, methods: [POST], path: /refunds}",
	"body.supplier, body.invoice", "body.amount",
}

// newUniqueWorld adds a second caller, a form, and a budget for amounts below 1 EUR.
func newUniqueWorld(t *testing.T, pairs ...string) *refundWorld {
	t.Helper()
	return newRefundWorld(t, append(append(pairs, uniqueRefunds...),
		"    limits: {submit: 120/m}\n", "", "    preset:", "    mcp: true\n    preset:",
		"\ncallers:\n", fmt.Sprintf("\ncallers:\n  - {name: bot01, key_sha256: \"%x\", upstreams: [billing]}\n", keyHash("bot01")),
		"groups: [", entry("chen00")+"groups: [",
		`  # - name: "read"`, `  - {name: small, match: {upstream: billing, methods: [POST], when: "body.amount < 100"}, action: allow, budget: {calls: 5000, per: 1h}}`,
		"\nrules:", `
forms:
  - name: refund
    title: Refund
    for: [chen00]
    caller: bot01
    fields: [{name: amount, label: Amount, type: money, currency: EUR}]
    call: {upstream: billing, method: POST, path: /refunds, body: {amount: "{{ fields.amount }}", status: 200, pays: true}}
rules:`)...)
}

func (n *refundWorld) refused(caller string, body any) (problem client.ProblemError) {
	n.name = "a-key-that-no-refusal-uses-up"
	status, text := n.request(caller, http.MethodPost, "/v1/tickets", fields{"upstream": "billing", "method": "POST", "path": "/refunds", "body": body}, &problem)
	require.Equal(n.t, http.StatusUnprocessableEntity, status, text)
	return problem
}

func TestE2EEveryWayInRefusesADuplicate(t *testing.T) {
	t.Parallel()
	n := newUniqueWorld(t)
	first := n.ask(refund{Amount: 700, Status: http.StatusOK, Pays: true})
	require.Equal(t, &client.Duplicate{Kind: "payout", Status: "waiting", Ticket: first}, n.refused("bot00", fields{"amount": " 700"}).Duplicate)
	require.Contains(t, n.refused("bot00", fields{"sum": 700}).Detail, "needs body.amount")
	n.awaitTicket(n.approve(n.ticket(first)), `"took_effect":"yes"`)
	other := n.refused("bot01", fields{"amount": 700})
	require.ErrorIs(t, &other, client.ErrDuplicateCall)
	require.Equal(t, &client.Duplicate{Kind: "payout", Status: "took_effect"}, other.Duplicate)
	require.NotContains(t, other.Detail, first)

	session, err := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil).Connect(t.Context(), &mcp.StreamableClientTransport{
		Endpoint: n.w.url + "/mcp", HTTPClient: &http.Client{Transport: bearer(keyOf("bot00"))}, DisableStandaloneSSE: true,
	}, nil)
	require.NoError(t, err)
	defer func() { _ = session.Close() }()
	result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "billing_request", Arguments: fields{"method": "POST", "path": "/refunds", "body": fields{"amount": 700}, "justification": "again"}})
	require.NoError(t, err)
	require.True(t, result.IsError)
	require.Equal(t, map[string]any{"kind": "payout", "status": "took_effect", "ticket": first}, result.Meta["countersign/duplicate"])

	user := slackID("chen00")
	n.slash(user, "new refund")
	seen := n.fill(user, "amount", "7", "_why", "a reminder came")
	require.Contains(t, fmt.Sprint(seen), "The same payout took effect on another ticket")
	tab := browsertest.Open(t, n.w.url+"/console/forms/refund", browsertest.Size{Width: 390, Height: 900})
	tab.Click(`button[value="chen00"]`)
	tab.Type(`[name="field.amount"]`, "7")
	tab.Type(`[name="field._why"]`, "a reminder came")
	tab.Click(`main form button`)
	tab.Await("main", "The same payout took effect on another ticket")
	tab.Click(`[name="field.amount"][value="7"]`)
	tab.Screenshot("duplicate-form")
	require.Equal(t, 1, n.ticketCount())
	require.Equal(t, []int{700}, n.payments())
}

func TestE2ERetryAfterAServerErrorIsRefusedAndKeepsItsKey(t *testing.T) {
	t.Parallel()
	for preset, refusal := range map[string]int{"stripe": http.StatusUnprocessableEntity, "generic": http.StatusBadGateway} {
		t.Run(preset, func(t *testing.T) {
			t.Parallel()
			newUniqueWorld(t, "    preset: generic", "    preset: "+preset).retryAfterAServerError(refusal)
		})
	}
}

// An upstream that may ignore keys gets no retry, so its client gets the stored error instead of a refusal.
func (n *refundWorld) retryAfterAServerError(refusal int) {
	t := n.t
	post := func() (int, string) {
		header := http.Header{"Authorization": {"Bearer " + keyOf("bot00")}, "Content-Type": {"application/json"}, "Idempotency-Key": {"invoice-50-of-january"}}
		return n.send(apiClient, http.MethodPost, "/proxy/billing/refunds", header, []byte(`{"amount":50,"status":502}`))
	}
	status, body := post()
	require.Equal(t, http.StatusBadGateway, status, body)
	first := n.column(`SELECT id FROM tickets`)
	for range 2 {
		status, body = post()
		require.Equal(t, refusal, status, body)
		if refusal != http.StatusBadGateway {
			require.Regexp(t, "countersign_duplicate_call.*may have taken effect on ticket "+first[0], body)
		}
		require.Equal(t, first, n.column(`SELECT ticket_id FROM idempotency_keys`))
	}
	n.id = first[0]
	browser, _ := n.openPage(operator)
	for path, want := range map[string]string{"operations": `value="` + n.id, "policies": "A second payout is refused"} {
		_, page := n.send(browser, http.MethodGet, "/console/"+path, http.Header{}, nil)
		require.Contains(t, page, want)
	}
	n.requireCommand("had no effect", "resolve", n.id, "failed", "--reason", "not in the ledger")
	status, body = post()
	require.Equal(t, http.StatusBadGateway, status, body)
	require.Equal(t, 2, n.ticketCount())
}

func TestE2ECorrectionStopsTheReplacementAndNamesIt(t *testing.T) {
	t.Parallel()
	n := newUniqueWorld(t)
	call := refund{Amount: 700, Status: http.StatusOK, Pays: true}
	first := n.approve(n.ticket(n.ask(call)))
	n.awaitTicket(first, `"took_effect":"yes"`)
	n.requireCommand("had no effect", "resolve", first, "failed", "--correct", "--reason", "it bounced")
	user := slackID("chen00")
	n.slash(user, "new refund")
	n.fill(user, "amount", "7", "_why", "it bounced")
	second := n.confirmed(user)
	n.requireCommand("still waiting on ticket "+second, "resolve", first, "succeeded", "--correct", "--reason", "that was another invoice")
	n.awaitTicket(n.approve(n.ticket(second)), `"code":"duplicate_call"`)
	n.requireCommand("took effect on ticket "+first, "tickets", second)
	n.eventually(func(c *assert.CollectT) {
		assert.Contains(c, fmt.Sprint(n.said(n.w.slack.DM(user))), "The same payout took effect on another ticket; nothing was sent")
	})
	tab := browsertest.Open(t, n.w.url+"/console/t/"+second, browsertest.Size{Width: 390, Height: 900})
	tab.Click(`button[value="` + operator + `"]`)
	tab.Await("#duplicate", "View that ticket")
	tab.Screenshot("duplicate-ticket")
	require.Equal(t, "not_sent", n.ticket(second)["send_state"])
	require.Equal(t, []int{700}, n.payments())
}

func TestE2EReplayOfABouncedCallSaysToUseANewKey(t *testing.T) {
	t.Parallel()
	n := newUniqueWorld(t)
	post := func(key string) (int, string) {
		header := http.Header{"Authorization": {"Bearer " + keyOf("bot00")}, "Content-Type": {"application/json"}, "Idempotency-Key": {key}}
		return n.send(apiClient, http.MethodPost, "/proxy/billing/refunds", header, []byte(`{"amount":50,"status":200,"pays":true}`))
	}
	status, body := post("invoice-50-of-january")
	require.Equal(t, http.StatusOK, status, body)
	first := n.column(`SELECT id FROM tickets`)[0]
	n.awaitTicket(first, `"took_effect":"yes"`)
	n.requireCommand("had no effect", "resolve", first, "failed", "--correct", "--reason", "it bounced")
	_, body = post("invoice-50-of-january")
	require.Contains(t, body, "use a new idempotency key")
	status, body = post("invoice-50-of-january-again")
	require.Equal(t, http.StatusOK, status, body)
	require.Equal(t, []int{50, 50}, n.payments())
}

func (n *refundWorld) withOwnKey(amount any, status int, key string) fields {
	return fields{
		"upstream": "billing", "method": "POST", "path": "/refunds", "headers": fields{"Idempotency-Key": key},
		"body": fields{"amount": amount, "status": status, "pays": true},
	}
}

// The upstream has stored a success under the key, although the gate got a 502.
func TestE2EKeyOfAPayoutThatBouncedAfterADoubtIsNotSentAgain(t *testing.T) {
	t.Parallel()
	n := newUniqueWorld(t)
	first := n.approve(n.ticket(n.open("bot00", n.withOwnKey(700, http.StatusBadGateway, "payout-700"))))
	n.awaitTicket(first, `"took_effect":"unknown"`)
	n.requireCommand("", "resolve", first, "succeeded", "--reason", "it is in the ledger")
	similar := n.open("bot00", n.withOwnKey("0700", http.StatusOK, "payout-700"))
	n.requireCommand("had no effect", "resolve", first, "failed", "--correct", "--reason", "it bounced")

	n.name = "a-key-for-the-replacement"
	status, body := n.request("bot00", http.MethodPost, "/v1/tickets", n.withOwnKey(700, http.StatusOK, "payout-700"), nil)
	require.Equal(t, http.StatusUnprocessableEntity, status, body)
	require.Contains(t, body, "Give the call a new Idempotency-Key")
	n.awaitTicket(n.approve(n.ticket(similar)), "with a new Idempotency-Key")
	require.Equal(t, "not_sent", n.ticket(similar)["send_state"])

	n.awaitTicket(n.approve(n.ticket(n.open("bot00", n.withOwnKey(700, http.StatusOK, "payout-700-again")))), `"took_effect":"yes"`)
	require.Equal(t, []int{700, 700}, n.payments())
}

func TestE2EReplacementOfACopyFromARestoreStopKeepsItsWarning(t *testing.T) {
	t.Parallel()
	n := newUniqueWorld(t)
	superuser, err := pgx.Connect(t.Context(), n.w.superuserURL(t))
	require.NoError(t, err)
	defer func() { _ = superuser.Close(t.Context()) }()
	id := n.ask(refund{Amount: 700, Status: http.StatusOK, Pays: true})
	_, err = superuser.Exec(t.Context(), `UPDATE similar_values SET in_restore_stop = true`)
	require.NoError(t, err)
	call := fields{"upstream": "billing", "method": "POST", "path": "/refunds", "body": refund{Amount: 50, Status: http.StatusOK, Pays: true}}
	for range 2 {
		call["supersedes"] = id
		id = n.open("bot00", call)
		_, seen := n.request(operator, http.MethodGet, "/v1/tickets/"+id, nil, nil)
		require.Regexp(t, `"state":"pending"`, seen, "no budget covers it")
		require.Contains(t, seen, "Possible copy")
	}
	require.Empty(t, n.payments())
}
