package screens

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/client"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/test/browsertest"
	"countersign/test/settle"
)

// newPayoutWorld is a refundWorld whose rule also reports the provider's ID. callbacks are the settings of its caller.
func newPayoutWorld(t *testing.T, callbacks string) *refundWorld {
	t.Helper()
	n := newRefundWorld(t, "    limits: {submit: 120/m}", "    callbacks: "+callbacks, "\nrules:", "\negress: {callbacks: {allow_loopback: true, allow_http: true}}\nrules:")
	n.reload(n.replaced("report: {amount:", "report: {id: response.body.id, amount:"))
	return n
}

// pay has a payout approved. more are further fields of its submit.
func (n *refundWorld) pay(call refund, more fields) string {
	call.Payout = true
	request := fields{"upstream": "billing", "method": "POST", "path": "/payouts", "body": call}
	maps.Copy(request, more)
	return n.approve(n.ticket(n.open("bot00", request)))
}

// closeMonth runs examples/close-month.sql with psql, as an auditor, for the time between two instants. It runs it twice in one
// session, and returns how many lines have each result, and the total.
func (n *refundWorld) closeMonth(from, until time.Time, amounts []int) (results map[string]int, total string) {
	statement := "id,amount\r\n"
	for _, amount := range amounts {
		statement += fmt.Sprintf("%s,%d\r\n", providerID(max(amount, -amount)), amount)
	}
	n.writeFile("statement.csv", statement)
	text, err := os.ReadFile("../../../../examples/close-month.sql")
	require.NoError(n.t, err)
	script := string(text)
	cmd := exec.CommandContext(n.t.Context(), "psql", "-XAtq", n.w.superuserURL(n.t), "-v", "upstream=billing", "-v", "path=/payouts", //nolint:gosec // our own database
		"-v", "from="+from.Format(time.RFC3339Nano), "-v", "until="+until.Format(time.RFC3339Nano))
	cmd.Dir, cmd.Stdin = filepath.Dir(n.w.path), strings.NewReader("SET SESSION AUTHORIZATION countersign_auditor;\n\\o /dev/null\n"+script+"\n\\o\n"+script)
	out, err := cmd.CombinedOutput()
	require.NoError(n.t, err, "%s", out)
	results = make(map[string]int)
	for line := range strings.Lines(string(out)) {
		cells := strings.Split(strings.TrimSpace(line), "|")
		results[cells[0]]++
		total = cells[len(cells)-1]
	}
	return results, total
}

func TestE2EGuideClosesTwoMonthsAgainstTheStatement(t *testing.T) {
	t.Parallel()
	n := newPayoutWorld(t, "{findings: true}")
	january, tickets, sum := now(), make(map[int]string), 0
	calls, _ := refunds(205)
	for i, call := range calls {
		switch {
		case i >= 200:
			call.Status, call.Pays = http.StatusBadGateway, false
		case i%25 == 1:
			call.Status = http.StatusBadGateway
		case i%50 == 2:
			call.Status = 0
		}
		tickets[call.Amount] = n.pay(call, nil)
	}
	for _, id := range tickets {
		n.awaitTicket(id, `"done":true`)
	}
	february := now()
	results, _ := n.closeMonth(january, february, n.payments())
	require.Equal(t, map[string]int{"matches": 188, "in doubt": 17, "only in the statement": 12}, results)

	out, _ := n.cli("tickets", "--took-effect", "unknown", "--csv")
	inDoubt := rowsOfSheet(t, out)
	require.Len(t, inDoubt, 17)
	for _, row := range inDoubt {
		n.mu.Lock()
		call := n.byKey[row["ticket"]]
		n.mu.Unlock()
		if call.Pays {
			n.requireCommand("", "resolve", row["ticket"], "succeeded", "--reason", "it is in the statement", "--report", "id="+providerID(call.Amount))
		} else {
			n.requireCommand("", "resolve", row["ticket"], "failed", "--reason", "it is not in the statement")
		}
	}
	for _, amount := range n.payments() {
		sum += amount
	}
	requireJanuary := func() {
		results, total := n.closeMonth(january, february, n.payments())
		require.Equal(t, map[string]int{"matches": 200}, results)
		require.Equal(t, fmt.Sprint(sum), total)
	}
	requireJanuary()

	var feed struct {
		After string `json:"next_after"`
	}
	n.request("bot00", http.MethodGet, "/v1/events", nil, &feed)
	bounces := []int{-100, -200, -300} // they got a 200, a 502 and no response
	for _, amount := range bounces {
		out, _ := n.cli("tickets", "--report", providerID(-amount), "--csv")
		found := rowsOfSheet(t, out)
		require.Len(t, found, 1)
		require.Equal(t, tickets[-amount], found[0]["ticket"])
		n.requireCommand("", "resolve", found[0]["ticket"], "failed", "--correct", "--reason", "the bank returned it")
	}
	n.eventually(func(c *assert.CollectT) {
		_, events := n.request("bot00", http.MethodGet, "/v1/events?page_size=200&after="+feed.After, nil, nil)
		assert.Len(c, regexp.MustCompile(`"outcome":"failed","reason":"the bank returned it"[^{]*"subtype":"ticket.checked"`).FindAllString(events, -1), 3)
	})
	requireJanuary()
	results, total := n.closeMonth(february, now(), bounces)
	require.Equal(t, map[string]int{"matches": 3}, results)
	require.Equal(t, "-600", total)
	_, list := n.request("bot00", http.MethodGet, "/v1/tickets?took_effect=no&report=eur", nil, nil)
	require.Equal(t, 8, strings.Count(list, `"took_effect":"no"`))
}

// bookkeeper is a program that never polls. It keeps the newest callback of each ticket.
type bookkeeper struct {
	mu     sync.Mutex
	newest map[string]client.CallbackData
	types  map[string]int
}

func (b *bookkeeper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var e client.CallbackEvent
	if json.NewDecoder(r.Body).Decode(&e) != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.types[e.Type]++
	if e.Data.Version > b.newest[e.Data.TicketID].Version {
		b.newest[e.Data.TicketID] = e.Data
	}
}

func TestE2EEveryOutputHasTheProvidersID(t *testing.T) {
	t.Parallel()
	books := &bookkeeper{newest: map[string]client.CallbackData{}, types: map[string]int{}}
	receiver := httptest.NewServer(books)
	t.Cleanup(receiver.Close)
	n := newPayoutWorld(t, fmt.Sprintf("{verification: waived, origins: [%q], secret: env:CALLBACK_SECRET, findings: true}", receiver.URL))
	second := n.secondProcess()
	requireID := func(id, want string) {
		t.Helper()
		n.id = id
		settle.Wait(t, n.w.database)
		n.eventually(func(c *assert.CollectT) {
			books.mu.Lock()
			defer books.mu.Unlock()
			assert.Equal(c, want, books.newest[id].Report["id"])
		})
		for _, process := range []*history{n.history, second} {
			var list struct{ Items []client.Ticket }
			process.request("bot00", http.MethodGet, "/v1/tickets?report="+want, nil, &list)
			require.Len(t, list.Items, 1)
			require.Equal(t, map[string]any{"id": want, "amount": list.Items[0].Report["amount"], "currency": "eur"}, list.Items[0].Report)
		}
		n.requireCommand("id: "+want, "tickets", id)
		require.Contains(t, n.spreadsheet("tickets", "--report", want, "--csv")["report"], want)
		browser, page := n.openPage(operator)
		require.Contains(t, pageText(page), want)
		_, sheet := n.send(browser, http.MethodGet, "/console/tickets.csv?report="+want, http.Header{}, nil)
		require.Equal(t, want, rowsOfSheet(t, sheet)[0]["report.id"])
		require.Equal(t, []string{rowsOfSheet(t, sheet)[0]["found_at"]},
			n.column(`SELECT coalesce(to_char(found_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), '') FROM audit.records WHERE report->>'id' = $1`, want))
	}
	var ids []string
	for i, status := range []int{http.StatusOK, http.StatusBadGateway, 0} {
		ids = append(ids, n.pay(refund{Amount: 100 + i, Status: status, Pays: true}, fields{"callback": fields{"url": receiver.URL}}))
	}
	n.awaitAll(ids, `"done":true`)
	requireID(ids[0], providerID(100))

	for _, refused := range [][2]string{{"amount=5", "this ticket's report has id"}, {"id= ", "is empty"}, {"id=" + strings.Repeat("x", 201), "200"}} {
		out, code := n.cli("resolve", ids[1], "succeeded", "--reason", "seen", "--report", refused[0])
		require.NotZero(t, code)
		require.Contains(t, out, refused[1])
	}
	for _, args := range [][]string{{"tickets", "--report", ""}, {"tickets", "--took-effect", "maybe"}, {"resolve", ids[1], ids[2], "succeeded", "-m", "seen", "--report", "id=1"}} {
		out, code := n.cli(args...)
		require.NotZero(t, code, out)
	}
	require.Equal(t, "unknown", n.ticket(ids[1])["took_effect"], "a refusal records nothing")
	for i, id := range ids[1:] {
		n.requireCommand("id: typo", "resolve", id, "succeeded", "--reason", "seen", "--report", "id=typo")
		requireID(id, "typo")
		_, page := n.openPage(operator)
		require.Contains(t, pageText(page), "set the report's id to typo")
		for range 2 { // the repeat changes nothing
			n.requireCommand("", "resolve", id, "succeeded", "--correct", "--reason", "I mistyped it", "--report", "id="+providerID(101+i))
		}
		requireID(id, providerID(101+i))
	}
	require.Equal(t, map[string]int{"ticket.succeeded": 1, "ticket.failed": 1, "ticket.outcome_unknown": 1, "ticket.resolved": 1, "ticket.checked": 3}, books.types)

	late := n.pay(refund{Amount: 103, Status: http.StatusOK, Pays: true, Late: true}, fields{"callback": fields{"url": receiver.URL}})
	<-n.arrived
	store := dbtest.Store(t, n.w.pool, &dbtest.Outbox{}, func(c *db.Config) { c.Signer = n.w.keys.Event })
	_, err := store.Advance(t.Context(), tickets.Ref{ID: late}, func(x approvals.Ticket, at time.Time) (approvals.Transition, error) { return x.Abandon(x.Epoch, at) })
	require.NoError(t, err)
	n.requireCommand("", "resolve", late, "failed", "--reason", "it is not in the ledger yet")
	close(n.late)
	requireID(late, providerID(103))

	tab := browsertest.Open(t, n.w.url+"/console/tickets?took_effect=yes&report="+providerID(100), browsertest.Size{Width: 390, Height: 1400})
	tab.Click(`button[value="` + operator + `"]`)
	tab.Await(".tickets", "1.00 EUR")
	tab.RequireAccessible("Tickets")
	tab.Screenshot("tickets-by-report")
	tab.Click(".tickets a")
	tab.Click(`details:has(form[action$="/resolve"]) summary`)
	tab.Type(`textarea[name="reason"]`, "the provider gave it another ID")
	tab.Type("#report-0", "po_<b>")
	tab.Click(`input[name="correct"]`)
	tab.RequireAccessible("a ticket")
	tab.Screenshot("finding-with-report")
	tab.Click(`button[value="succeeded"]`)
	tab.Await("main", "set the report's id to po_<b>")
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
