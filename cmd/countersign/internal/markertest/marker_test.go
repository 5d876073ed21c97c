package markertest

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
	"countersign/slack/emulator"
	"countersign/test/settle"
)

// MARKER_SEEDS is the number of seeds, up to 10,000. Each service takes 50 of them.
func TestE2EHiddenValuesAreInNoOutput(t *testing.T) {
	t.Parallel()
	const perService = 50
	seeds, err := strconv.Atoi(cmp.Or(os.Getenv("MARKER_SEEDS"), "100"))
	require.NoError(t, err)
	for first := 0; first < seeds; first += perService {
		t.Run(fmt.Sprintf("From%d", first), func(t *testing.T) {
			t.Parallel()
			trySeeds(t, first, perService)
		})
	}
}

// trySeeds runs the scenarios of some seeds on one service.
func trySeeds(t *testing.T, first, count int) {
	t.Helper()
	var scenarios []*scenario
	bySeed := map[int]*scenario{}
	for seed := first; seed < first+count; seed++ {
		bySeed[seed] = newScenario(seed)
		scenarios = append(scenarios, bySeed[seed])
	}
	g := startGate(t, scenarios)
	defer g.report(t, bySeed)
	ana, bo, chen := g.logIn(t, "ana"), g.logIn(t, "bo"), g.logIn(t, "chen")

	// 1. Submit the calls, and read what people see while they wait.
	for _, s := range scenarios {
		g.submitAll(t, s)
	}
	settle.Wait(t, g.pool.Config().ConnString())
	dbtest.Eventually(t, "a dialog", func() bool { // on a busy machine, a dialog can miss Slack's deadline
		g.readDialogs(t)
		return g.worksIn(inDialogs)
	})
	waiting := g.waiting(t)
	for _, id := range waiting {
		bo.readTicket(t, id)
		g.command(t, "U02BO", "show "+id)
	}
	bo.readLists(t)
	if slices.ContainsFunc(g.slack.Messages("C01BILLING"), isBatch) {
		dbtest.Eventually(t, "the mail of a batch", g.batchMailed.Load)
	}

	// 2. End the tickets.
	for _, s := range scenarios {
		for _, id := range s.tickets {
			if slices.Contains(waiting, id) {
				g.end(t, s, id)
			}
		}
	}
	settle.Wait(t, g.pool.Config().ConnString())

	// 3. Read what stays.
	for _, s := range scenarios {
		for _, id := range s.tickets {
			ana.readTicket(t, id)
			chen.readTicket(t, id)
			chen.request(t, inEvents, "/v1/tickets/"+id+"/events?page_size=200", "")
		}
	}
	ana.readLists(t)
	chen.readLists(t)
	chen.request(t, inEvents, "/console/audit/events.csv", "")
	var events bytes.Buffer
	require.NoError(t, g.client(t, g.keys["chen"]).ExportAudit(t.Context(), client.AuditFilter{}, &events))
	g.read(inEvents, "/v1/audit/events", events.String())
	g.readViews(t)
	g.readExport(t)
}

func isBatch(m emulator.Message) bool {
	_, has := m.Button("cs.batch.deny")
	return has
}

func (g *gate) waiting(t *testing.T) (ids []string) {
	t.Helper()
	for ticket, err := range g.client(t, g.keys["bot"]).Tickets(t.Context(), client.Filter{States: []client.State{client.Pending}}) {
		require.NoError(t, err)
		ids = append(ids, ticket.ID)
	}
	return ids
}

// submitAll submits a scenario's calls. The caller may see its own values, so its responses are not searched.
func (g *gate) submitAll(t *testing.T, s *scenario) {
	t.Helper()
	key, call := g.keys["bot"], s.call()
	if s.via == "run" {
		key = g.startRun(t, s)
	}
	if s.via == "proxy" && s.upstream == "api" {
		g.proxy(t, s, call)
	} else {
		g.submit(t, s, key, call)
	}
	if s.second == "" || len(s.tickets) == 0 {
		return
	}
	before, err := g.client(t, g.keys["bot"]).Ticket(t.Context(), s.tickets[0])
	require.NoError(t, err)
	if s.second == "supersede" && before.State == client.Pending && s.via != "run" {
		call.Supersedes = before.ID
	}
	call.Query.Set("second", "1")
	call.Body = bytes.ReplaceAll(call.Body, []byte(s.marker(hidden)), []byte(s.marker(hidden)+"1")) // so that the calls differ in it
	g.submit(t, s, key, call)
}

func (g *gate) submit(t *testing.T, s *scenario, key string, call client.Call) {
	t.Helper()
	ticket, err := g.client(t, key).Submit(t.Context(), call)
	require.NoError(t, err, s)
	s.tickets = append(s.tickets, ticket.ID)
}

func (g *gate) proxy(t *testing.T, s *scenario, call client.Call) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), call.Method, g.url+"/proxy/api"+call.Path+"?"+call.Query.Encode(), bytes.NewReader(call.Body))
	require.NoError(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + g.keys["bot"]}, "Countersign-Justification": {call.Justification}, "Countersign-Async": {"true"}}
	for name, value := range call.Header {
		req.Header.Set(name, value)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Contains(t, []int{http.StatusOK, http.StatusAccepted, http.StatusForbidden}, resp.StatusCode, s)
	if id := resp.Header.Get("Countersign-Ticket"); strings.HasPrefix(id, "tkt_") { // an access record has no ticket
		s.tickets = append(s.tickets, id)
	}
}

func (g *gate) startRun(t *testing.T, s *scenario) (key string) {
	t.Helper()
	caller := g.client(t, g.keys["bot"])
	ticket, err := caller.RequestRun(t.Context(), client.RunRequest{Name: fmt.Sprint("run", s.seed)})
	require.NoError(t, err, s)
	_, err = g.client(t, g.keys["bo"]).Decide(t.Context(), ticket.ID, client.Approve, ticket.Digest, 0, "")
	require.NoError(t, err, s)
	run, err := caller.StartRun(t.Context(), ticket.ID, nil, nil)
	require.NoError(t, err, s)
	return string(run.Key)
}

// end does to a waiting ticket what its scenario says. It approves one whose rules do not offer that.
func (g *gate) end(t *testing.T, s *scenario, id string) {
	t.Helper()
	bo, caller := g.client(t, g.keys["bo"]), g.client(t, g.keys["bot"])
	ticket, err := bo.Ticket(t.Context(), id)
	require.NoError(t, err, s)
	switch {
	case s.ending == "cancel":
		_, err = caller.Cancel(t.Context(), id, "not needed")
	case s.ending == "ask":
		_, err = bo.Ask(t.Context(), id, "why?")
	case s.ending == "deny":
		_, err = bo.Decide(t.Context(), id, client.Deny, ticket.Digest, 0, "no")
	case s.ending == "break_glass" && !s.frozen:
		_, err = bo.Decide(t.Context(), id, "break_glass", ticket.Digest, 0, "an outage")
	case s.ending == "similar" && ticket.GrantOffer != nil:
		if _, err = bo.ApproveSimilar(t.Context(), id, ticket.Digest, 0, "", time.Hour, 5); err == nil {
			g.submit(t, s, g.keys["bot"], s.call())
		}
	default:
		_, err = bo.Decide(t.Context(), id, client.Approve, ticket.Digest, 0, "")
	}
	require.NoError(t, err, s)
}
