package screens

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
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

// guideBlock returns the code of docs/audit.md that begins with start.
func guideBlock(t *testing.T, start string) string {
	t.Helper()
	guide, err := os.ReadFile("../../../../docs/audit.md")
	require.NoError(t, err)
	_, block, found := strings.Cut(string(guide), start)
	require.True(t, found)
	block, _, _ = strings.Cut(block, "\n```")
	return start + block
}

// closeMonth runs the guide's script on the console's file. It takes the century for the month, which may end meanwhile.
func (n *refundWorld) closeMonth() (string, error) {
	browser, _ := n.openPage(operator)
	_, sheet := n.send(browser, http.MethodGet, "/console/tickets.csv", http.Header{}, nil)
	n.writeFile("countersign-tickets.csv", sheet)
	cmd := exec.CommandContext(n.t.Context(), "python3", "-")
	cmd.Dir = filepath.Dir(n.w.path)
	cmd.Stdin = strings.NewReader(strings.Replace(guideBlock(n.t, "import collections"), "2027-03", "20", 1))
	out, err := cmd.CombinedOutput()
	return string(out), err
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
	out, err := n.closeMonth()
	require.Error(t, err)
	require.Equal(t, "Resolve these first: "+strings.Join(unknown, " ")+"\n", out)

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
	out, err = n.closeMonth()
	require.NoError(t, err, out)
	require.Equal(t, fmt.Sprintln(sum, "eur"), out)
	query := strings.NewReplacer("'month'", "'century'", ";", "").Replace(guideBlock(t, "SELECT report->>'currency'"))
	require.Equal(t, []string{fmt.Sprintf("(eur,f,%d,0)", sum)}, n.column(`SELECT q::text FROM (`+query+`) q`))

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
