package screens

import (
	"encoding/csv"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/internal/testtools/settle"
)

// totals returns what the console's spreadsheet and SQL say: the tickets in doubt, and the sum of those that took effect.
func (n *refundWorld) totals() (unknown []string, sum int) {
	browser, _ := n.openPage(operator)
	_, sheet := n.send(browser, http.MethodGet, "/console/tickets.csv", http.Header{}, nil)
	for _, row := range rowsOfSheet(n.t, sheet) {
		amount, err := strconv.Atoi(row["report.amount"])
		require.NoError(n.t, err)
		switch row["took_effect"] {
		case "unknown":
			unknown = append(unknown, row["ticket"])
		case "yes":
			sum += amount
		}
	}
	require.Equal(n.t, unknown, append([]string(nil), n.column(`SELECT ticket FROM audit.records WHERE took_effect = 'unknown' ORDER BY ticket DESC`)...))
	require.Equal(n.t, sum, n.count(`SELECT sum((report->>'amount')::int) FROM audit.records WHERE took_effect = 'yes'`))
	return unknown, sum
}

// rowsOfSheet returns the cells of a spreadsheet by their heading.
func rowsOfSheet(t *testing.T, sheet string) (rows []map[string]string) {
	t.Helper()
	lines, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(sheet, "\ufeff"))).ReadAll()
	require.NoError(t, err)
	for _, line := range lines[1:] {
		row := make(map[string]string)
		for i, column := range lines[0] {
			row[column] = line[i]
		}
		rows = append(rows, row)
	}
	return rows
}

func TestE2EEveryOutputSaysWhetherACallTookEffect(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t, "    late_approval:", "    mcp: true\n    timeout: 2m\n    late_approval:")
	store := dbtest.Store(t, n.w.pool, &dbtest.Outbox{}, func(c *db.Config) { c.Signer = n.w.keys.Event })
	endings := []struct {
		refund
		instead, finding string
		exit             int
		id               string
	}{
		{refund: refund{Status: 200, Pays: true}},
		{refund: refund{Status: 422}, exit: 5},
		{refund: refund{Status: 502, Pays: true}, finding: "succeeded", exit: 5},
		{refund: refund{Status: 503}, finding: "failed", exit: 5},
		{refund: refund{Status: 303, Pays: true}, finding: "succeeded", exit: 5},
		{refund: refund{Pays: true}, finding: "succeeded"},
		{finding: "failed", exit: 5},
		{refund: refund{Status: 422, Late: true}, finding: "succeeded", exit: 5},
		{refund: refund{Status: 200, Pays: true, Late: true}, finding: "failed", exit: 5},
		{instead: "deny", exit: 3},
		{instead: "cancel", exit: 4},
		{instead: "expire", exit: 4},
	}
	var unknown []string
	for i := range endings {
		e := &endings[i]
		e.Amount = 1 << i // no two sets of calls have the same sum
		request := fields{"upstream": "billing", "method": "POST", "path": "/refunds", "body": e.refund}
		e.id = n.open("bot00", request)
		switch e.instead {
		case "deny":
			n.decide("bo00", e.id, "deny", nil)
		case "cancel":
			n.requireCommand("", "cancel", e.id)
		case "expire":
			_, _ = store.Advance(t.Context(), db.Ref{ID: e.id}, func(x approvals.Ticket, _ time.Time) (approvals.Transition, error) {
				return x.Expire(x.ExpiresAt)
			})
		default:
			n.decide("bo00", e.id, "approve", nil)
		}
		if e.Late { // its worker is taken for dead
			<-n.arrived
			_, err := store.Advance(t.Context(), db.Ref{ID: e.id}, func(x approvals.Ticket, at time.Time) (approvals.Transition, error) { return x.Abandon(x.Epoch, at) })
			require.NoError(t, err)
		}
		n.awaitTicket(e.id, `"done":true`)
		if e.finding != "" {
			unknown = slices.Insert(unknown, 0, e.id)
		}
	}
	n.id = n.ask(refund{Amount: 1 << len(endings)}) // it still waits
	inDoubt, _ := n.totals()
	require.Equal(t, unknown, inDoubt)

	for _, e := range endings {
		if e.finding != "" {
			n.requireCommand(e.id, "resolve", e.id, e.finding, "--reason", "I read the ledger")
		}
	}
	close(n.late)
	settle.Wait(t, n.w.database)
	sum := 0
	for _, amount := range n.payments() {
		sum += amount
	}
	inDoubt, total := n.totals()
	require.Empty(t, inDoubt)
	require.Equal(t, sum, total)

	session, err := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil).Connect(t.Context(), &mcp.StreamableClientTransport{
		Endpoint: n.w.url + "/mcp", HTTPClient: &http.Client{Transport: bearer(keyOf("bot00"))}, DisableStandaloneSSE: true,
	}, nil)
	require.NoError(t, err)
	defer func() { _ = session.Close() }()
	for _, e := range endings {
		row := n.spreadsheet("tickets", "--search", e.id, "--csv")
		require.Equal(t, map[bool]string{true: "yes", false: "no"}[e.Pays], row["took_effect"], e)
		require.NotContains(t, row["reason"], "check the upstream")
		require.Equal(t, n.column(`SELECT coalesce(to_char(sent_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), '') FROM audit.calls WHERE ticket = $1`, e.id)[0], row["sent_at"])
		report, code := n.cli("wait", e.id)
		require.Equal(t, e.exit, code, report)
		result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "wait_for_ticket", Arguments: fields{"ticket": e.id}})
		require.NoError(t, err)
		require.Equal(t, e.exit != 0, result.IsError, e)
		require.Equal(t, row["took_effect"], result.Meta["countersign/took_effect"])
		require.Equal(t, row["took_effect"], n.ticket(e.id)["took_effect"])
		texts, err := json.Marshal(result.Content)
		require.NoError(t, err)
		require.Equal(t, e.Pays && result.IsError, strings.Contains(string(texts), "TOOK EFFECT"), "%s", texts)
		require.False(t, e.Pays && strings.Contains(string(texts), "before you retry"), "%s", texts)
	}
}
