package screens

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
	"countersign/test/browsertest"
	"countersign/test/settle"
)

// secondProcess starts another process, and returns a world that talks to it.
func (n *refundWorld) secondProcess() *history {
	listener, err := service.Listen(n.t.Context(), "127.0.0.1:0", "")
	require.NoError(n.t, err)
	n.t.Cleanup(n.w.serve(n.t, n.w.path, listener, true))
	return &history{t: n.t, w: n.w, url: "http://" + listener.Addr().String()}
}

// poll reads a path as the caller. It can run in any goroutine.
func (h *history) poll(path string, header http.Header) (status int, tag, text string) {
	req, err := http.NewRequestWithContext(h.t.Context(), http.MethodGet, h.url+path, nil)
	if !assert.NoError(h.t, err) {
		return 0, "", ""
	}
	req.Header.Set("Authorization", "Bearer "+keyOf("bot00"))
	maps.Copy(req.Header, header)
	resp, err := apiClient.Do(req)
	if !assert.NoError(h.t, err) {
		return 0, "", ""
	}
	defer func() { _ = resp.Body.Close() }()
	raw, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, resp.Header.Get("ETag"), string(raw)
}

func TestE2ECorrectionReachesEveryOutput(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t, "    preset:", "    mcp: true\n    preset:")
	second := n.secondProcess()
	call := refund{Amount: 700, Status: http.StatusOK}
	n.id = n.approve(n.ticket(n.ask(call)))
	n.awaitTicket(n.id, `"took_effect":"yes"`)
	settle.Wait(t, n.w.database)

	tab := browsertest.Open(t, n.w.url+"/console/t/"+n.id, browsertest.Size{Width: 390, Height: 1800})
	tab.Click(`button[value="` + operator + `"]`)
	tab.Click("#act summary")
	tab.Type(`[name="reason"]`, "the bank returned it")
	tab.Click(`[name="correct"]`)
	tab.RequireAccessible("a correction")
	tab.Screenshot("correction")

	// The polls start last, because a browser on a busy machine can take longer than they wait.
	polled := make(chan string, 2)
	for _, path := range []string{"/v1/tickets/" + n.id, "/v1/tickets"} {
		_, tag, _ := second.poll(path, nil)
		go func() {
			_, tag, body := second.poll(path+"?wait=50s", http.Header{"If-None-Match": {tag}})
			status, _, _ := second.poll(path, http.Header{"If-None-Match": {tag}})
			polled <- fmt.Sprint(status, " ", body)
		}()
	}
	tab.Press(`//div[@id="act"]`, "It had no effect")
	tab.Await("main", "no effect", "the bank returned it")
	tab.Screenshot("corrected")
	for range 2 {
		require.Regexp(t, `^304 .*"took_effect":"no"`, <-polled)
	}
	n.awaitMessage(n.team.channel(0), `^❌ No effect: [^\n]+\n@olga checked the upstream`, 1)
	n.awaitMessage(n.w.slack.DM(slackID("ana00")), "^No effect: .*the bank returned it", 1)
	report, code := n.cli("wait", n.id)
	require.Equal(t, 5, code, report)
	session, err := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil).Connect(t.Context(), &mcp.StreamableClientTransport{
		Endpoint: second.url + "/mcp", HTTPClient: &http.Client{Transport: bearer(keyOf("bot00"))}, DisableStandaloneSSE: true,
	}, nil)
	require.NoError(t, err)
	defer func() { _ = session.Close() }()
	result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "wait_for_ticket", Arguments: fields{"ticket": n.id}})
	require.NoError(t, err)
	require.True(t, result.IsError)
	require.Equal(t, "no", result.Meta["countersign/took_effect"])
	repeat := n.ask(call)
	require.Nil(t, n.ticket(repeat)["took_effect"])
	require.Contains(t, fmt.Sprint(n.ticket(repeat)["warnings"]), "had no effect")

	n.requireCommand("took effect", "resolve", n.id, "succeeded", "--correct", "--reason", "the bank paid it after all")
	tab.Await("main", "and took effect", "the bank paid it after all", "the bank returned it")
	n.awaitMessage(n.w.slack.DM(slackID("ana00")), "and took effect.*the bank paid it", 1)
	require.NotContains(t, fmt.Sprint(n.ticket(repeat)["warnings"]), "had no effect")
}

func TestE2EUnlistedSuccessAndAFalseConditionAreInDoubt(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t, "    preset:", "    success: [200, 202]\n    success_when: response.status == 200\n    preset:")
	for _, status := range []int{201, 202} {
		call := refund{Amount: status, Status: status}
		n.awaitTicket(n.approve(n.ticket(n.ask(call))), `"took_effect":"unknown`)
		require.Contains(t, fmt.Sprint(n.ticket(n.ask(call))["warnings"]), "may have taken effect")
	}
}

func TestE2ENoSlipOfTheHandDecides(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t)
	n.maintenance.Store(true)
	calls, _ := refunds(4)
	var ids []string
	for _, call := range calls {
		ids = append(ids, n.ask(call))
	}
	const hint = "Enter does nothing here"
	inbox := browsertest.Open(t, n.w.url+"/console/", browsertest.Size{})
	inbox.Click(`button[value="bo00"]`)
	inbox.Await("[data-select]:not([hidden])", "Select all")
	inbox.Press(`//section[@class="batch"]`, "Select all")
	inbox.Type("#row-"+ids[0], "\r")
	inbox.Await(".batch", hint)
	require.Zero(t, n.count(`SELECT count(*) FROM decisions`))

	root, err := pgx.Connect(t.Context(), n.w.database)
	require.NoError(t, err)
	defer func() { _ = root.Close(t.Context()) }()
	_, err = root.Exec(t.Context(), `ALTER TABLE decisions ADD CONSTRAINT broken CHECK (ticket_id <> '`+ids[2]+`')`)
	require.NoError(t, err)
	inbox.Press(`//section[@class="batch"]`, "Approve selected")
	page := inbox.Await("main", "counted for 2 of 4", ids[0], ids[1], ids[2]+": it may have counted", ids[3]+": not tried")
	require.NotContains(t, page, "Nothing was changed")
	inbox.Screenshot("list-stopped")
	ids = ids[:2]
	n.awaitAll(ids, `"took_effect":"unknown"`)

	operations := browsertest.Open(t, n.w.url+"/console/operations", browsertest.Size{})
	operations.Click(`button[value="` + operator + `"]`)
	operations.Press(`//form[@class="doubts"]`, "Select all")
	operations.Type("#finding", "not in the ledger")
	operations.Type("#row-"+ids[0], "\r")
	operations.Await(".doubts", hint)
	for _, slip := range [][]string{{ids[0], "succeeded,", ids[1], "failed"}, {ids[0], "paid", ids[1], "failed"}, {ids[0], ids[1][1:], "failed"}} {
		report, code := n.cli(slices.Concat([]string{"resolve", "--reason", "x"}, slip)...)
		require.Equal(t, 2, code, report)
	}
	report, _ := n.cli("resolve", ids[0], "failed", "--reason", " ")
	require.Contains(t, report, "the reason is empty")
	require.Zero(t, n.count(`SELECT count(*) FROM findings`))

	n.requireCommand("", "resolve", "\uFEFF"+ids[0]+"\r\n"+ids[0]+",", ids[1]+".", "failed", "--reason", "not in the ledger")
	n.awaitAll(ids, `"took_effect":"no"`)
	n.requireCommand("no effect", "tickets", ids[0]+",\r")
}

func TestE2EProxiedRepeatFollowsTheFinding(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t, "    preset:", "    success: [200]\n    preset:",
		"\nrules:", "\nrules:\n  - {name: small, match: {path: /small}, action: allow}")
	for status, outcome := range map[int]string{200: "failed", 202: "failed", 429: "succeeded", 502: "succeeded"} {
		key := fmt.Sprint("invoice-", status)
		send := func() (int, string) {
			header := http.Header{"Authorization": {"Bearer " + keyOf("bot00")}, "Content-Type": {"application/json"}, "Idempotency-Key": {key}}
			return n.send(apiClient, http.MethodPost, "/proxy/billing/small", header, fmt.Appendf(nil, `{"status": %d, "pays": true}`, status))
		}
		got, body := send()
		require.Equal(t, status, got, body)
		id := n.column(`SELECT ticket_id FROM idempotency_keys WHERE key = $1`, key)[0]
		n.awaitTicket(id, `"done":true`)
		n.requireCommand(key, "tickets", id)
		n.requireCommand("", "resolve", id, outcome, "--correct", "--reason", "by the ledger")
		got, body = send()
		require.Equal(t, http.StatusFailedDependency, got, body)
		require.Contains(t, body, "an operator has since found")
	}
	require.Len(t, n.payments(), 4)
}

func TestE2EOnlyOperatorsSeeACallsOwnKey(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t, "\nrules:", "\nrules:\n  - {name: hide, match: {path: /hidden}, continue: true, redact: [headers.idempotency-key]}")
	for _, path := range []string{"/refunds", "/hidden"} {
		n.id = n.approve(n.ticket(n.open("bot00", fields{
			"upstream": "billing", "method": "POST", "path": path, "body": refund{Status: 502}, "headers": fields{"idempotency-key": "invoice-77"},
		})))
		n.awaitTicket(n.id, `"done":true`)
		for _, person := range []string{operator, "bo00"} {
			_, page := n.openPage(person)
			_, body := n.request(person, http.MethodGet, "/v1/tickets/"+n.id, nil, nil)
			for _, text := range []string{page, body} {
				require.Equal(t, person == operator && path == "/refunds", strings.Contains(text, "invoice-77"), "%s %s", person, path)
			}
		}
	}
}
