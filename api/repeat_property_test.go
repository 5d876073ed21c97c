package api_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

// statefulServer is an upstream with values, counters and sets. A DELETE also removes everything below its path.
// Each response names the call that caused it.
type statefulServer struct {
	mu       sync.Mutex
	values   map[string]string
	calls    int
	byTicket map[string]int
	stall    chan struct{} // while it is set, responses wait for it to close
}

func (s *statefulServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	s.calls++
	if key := strings.Trim(r.Header.Get("Idempotency-Key"), `"`); key != "" { // the ticket's id, or the client's own key
		s.byTicket[key]++
	}
	switch {
	case r.Method == http.MethodPut:
		s.values[r.URL.Path] = string(body)
	case r.Method == http.MethodDelete:
		maps.DeleteFunc(s.values, func(path, _ string) bool { return strings.HasPrefix(path+"/", r.URL.Path+"/") })
	case r.Method == http.MethodPost && string(body) == member:
		s.values[r.URL.Path+"/"+member] = member
	case r.Method == http.MethodPost:
		n, _ := strconv.Atoi(s.values[r.URL.Path])
		s.values[r.URL.Path] = strconv.Itoa(n + 1)
	}
	response, stall := fmt.Sprintf("call %d: %s", s.calls, s.values[r.URL.Path]), s.stall
	s.mu.Unlock()
	if stall != nil {
		<-stall
	}
	_, _ = io.WriteString(w, response)
}

func (s *statefulServer) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// member is the body of a POST that adds to a set, and the last segment of the path that it creates.
const member = "member"

// objects lists, for each object of the server, the operations on it. Several undo one another from different paths.
var objects = [][]operation{
	{
		{method: http.MethodPut, path: "/tree/value", body: "v0"},
		{method: http.MethodPut, path: "/tree/value", body: "v1"},
		{method: http.MethodGet, path: "/tree/value"},
		{method: http.MethodDelete, path: "/tree"},
	},
	{{method: http.MethodPost, path: "/set", body: member}, {method: http.MethodDelete, path: "/set/" + member}},
	{{method: http.MethodPost, path: "/counter", body: "add"}},
}

// operation is a request that a client may send any number of times.
type operation struct {
	method, path, body string
	keyed              bool // the client is an SDK that generates a key for each call
}

// scenario drives one seeded run. One step runs at a time, so the server's state is settled between steps.
type scenario struct {
	t      *testing.T
	w      *holdWorld
	server *statefulServer
	random *rand.Rand
	// root starts the paths of the scenario. object and allowed are those of the previous step.
	root      string
	object    []operation
	allowed   bool
	keys      int
	successes map[string]bool
	log       []string
}

// TestE2ERepeatsAgainstStatefulUpstream checks that every success has its own call, that an allowed request never gets an
// earlier call's response, that every success agrees with the server although later writes undo earlier ones, and that no
// ticket is sent twice. SEED=n runs one seed.
func TestE2ERepeatsAgainstStatefulUpstream(t *testing.T) {
	t.Parallel()
	seeds := []uint64{1, 2, 3, 4}
	if seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64); err == nil {
		seeds = []uint64{seed}
	}
	w := setupHold(t)
	for _, seed := range seeds {
		t.Run(fmt.Sprint("Seed", seed), func(t *testing.T) {
			t.Parallel()
			s := &scenario{
				t: t, w: w, random: rand.New(rand.NewPCG(seed, seed)), successes: make(map[string]bool), //nolint:gosec // a repeatable test
				server: &statefulServer{values: make(map[string]string), byTicket: make(map[string]int)},
			}
			s.root, s.object = fmt.Sprint("/", seed), objects[0]
			for _, op := range slices.Concat(objects...) {
				w.handle(s.root+op.path, s.server.ServeHTTP)
				w.handle("/allowed"+s.root+op.path, s.server.ServeHTTP)
			}
			for range 60 {
				s.step()
			}
			s.server.locked(func() {
				for key, n := range s.server.byTicket {
					s.check(n == 1, "%s was sent %d times", key, n)
				}
			})
			s.check(len(s.successes) > 5, "only %d requests succeeded", len(s.successes))
		})
	}
}

func (s *scenario) check(ok bool, format string, args ...any) {
	s.t.Helper()
	if !ok {
		require.FailNow(s.t, fmt.Sprintf(format, args...), "steps:\n%s", strings.Join(s.log, "\n"))
	}
}

// nextOperation mostly stays with one object, so that a call, its undoing and its repeat follow each other.
func (s *scenario) nextOperation() operation {
	if s.random.IntN(6) == 0 {
		s.object, s.allowed = objects[s.random.IntN(len(objects))], s.random.IntN(4) == 0
	}
	op := s.object[s.random.IntN(len(s.object))]
	op.path, op.keyed = s.root+op.path, s.random.IntN(3) == 0
	if s.allowed {
		op.path = "/allowed" + op.path
	}
	return op
}

func (s *scenario) step() {
	op := s.nextOperation()
	verdict, copies := approvals.Approve, 1+s.random.IntN(3)
	if s.random.IntN(6) == 0 {
		verdict = approvals.Deny
	}
	var step string
	var callsBefore int
	s.server.locked(func() { callsBefore = s.server.calls })
	var results []string
	switch s.random.IntN(4) {
	case 0:
		step, results = "times out, then "+string(verdict), s.timeOut(op)
	case 1:
		step, results = "does not wait, then "+string(verdict), []string{s.send(s.t.Context(), s.request(op, "Prefer", "wait=0"))}
	default:
		step, results = fmt.Sprintf("%d at once, with %s", copies, verdict), s.sendAtOnce(op, copies, verdict)
	}
	s.log = append(s.log, fmt.Sprintf("%+v %s: %q", op, step, results))
	for _, result := range results {
		s.checkSuccess(op, result, callsBefore)
	}
	if s.random.IntN(5) > 0 { // otherwise the ticket stays open for a later step
		s.decideOpen(op.path, verdict)
	}
	s.settle(op.path)
	if s.random.IntN(2) == 0 { // the client has stopped retrying a denial
		_, err := s.w.pool.Exec(s.t.Context(), `UPDATE ticket_joins SET expires_at = now() WHERE ticket_id = ANY($1) AND expires_at > now()`,
			s.ticketIDs(op.path, `state = 'denied'`))
		require.NoError(s.t, err)
	}
}

// checkSuccess checks the body of a 200. "" stands for any other end of a request.
func (s *scenario) checkSuccess(op operation, result string, callsBefore int) {
	if result == "" {
		return
	}
	s.check(!s.successes[result], "one call was two successes: %s", result)
	s.successes[result] = true
	var number int
	_, err := fmt.Sscanf(result, "call %d:", &number)
	s.check(err == nil && (number > callsBefore || !strings.HasPrefix(op.path, "/allowed/")), "an allowed request got an old response: %s", result)
	var values map[string]string
	s.server.locked(func() { values = maps.Clone(s.server.values) })
	current := values[op.path]
	switch op.method {
	case http.MethodPut:
		s.check(current == op.body, "PUT %s succeeded, but the server has %q", op.body, current)
	case http.MethodDelete:
		s.check(current+values[op.path+"/value"] == "", "DELETE %s succeeded, but the server has %q", op.path, values)
	case http.MethodPost:
		s.check(op.body != member || values[op.path+"/"+member] != "", "POST %s succeeded, but the server has %q", op.path, values)
	case http.MethodGet:
		s.check(strings.HasSuffix(result, ": "+current), "GET returned %q, but the server has %q", result, current)
	}
}

// request builds a request to one of the two processes.
func (s *scenario) request(op operation, pairs ...string) *http.Request {
	if s.keys++; op.keyed {
		pairs = append(pairs, "Idempotency-Key", fmt.Sprintf("stripe-node-retry-%s-%d", s.root, s.keys))
	}
	process := []*frontWorld{s.w.a, s.w.b}[s.random.IntN(2)]
	return process.request(s.t, call{method: op.method, path: "/proxy/api" + op.path, body: op.body, header: headers(pairs...)})
}

// send returns the body of a complete 200, or "".
func (s *scenario) send(ctx context.Context, request *http.Request) string {
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return ""
	}
	defer response.Body.Close() //nolint:errcheck // only read
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}

// start sends copies of a request at once, and returns when each has ended or is held. The server does not respond
// until resume is called, so the requests overlap.
func (s *scenario) start(ctx context.Context, op operation, copies int) (results chan string, resume func()) {
	stall, before := make(chan struct{}), 0
	s.server.locked(func() { s.server.stall, before = stall, s.server.calls })
	resume = sync.OnceFunc(func() {
		s.server.locked(func() { s.server.stall = nil })
		close(stall)
	})
	s.t.Cleanup(resume)
	results = make(chan string, copies)
	for range copies {
		request := s.request(op) //nolint:contextcheck // it uses the test's context
		go func() { results <- s.send(ctx, request) }()
	}
	dbtest.Eventually(s.t, "the requests to arrive", func() (arrived bool) { //nolint:contextcheck // it uses the test's context
		held := s.count(`held_requests JOIN calls USING (ticket_id) WHERE path = $1`, op.path)
		s.server.locked(func() { arrived = s.server.calls > before || held+len(results) >= copies })
		return arrived
	})
	return results, resume
}

// timeOut sends a request whose client gives up before the response.
func (s *scenario) timeOut(op operation) []string {
	ctx, giveUp := context.WithCancel(s.t.Context())
	results, resume := s.start(ctx, op, 1)
	giveUp()
	result := <-results
	dbtest.Eventually(s.t, "the hold to end", func() bool {
		return s.count(`held_requests JOIN calls USING (ticket_id) WHERE path = $1`, op.path) == 0
	})
	resume()
	return []string{result}
}

// sendAtOnce sends equal requests in parallel, and decides their tickets while they wait.
func (s *scenario) sendAtOnce(op operation, copies int, verdict approvals.Verdict) (out []string) {
	results, resume := s.start(s.t.Context(), op, copies)
	resume()
	dbtest.Eventually(s.t, "the requests to end", func() bool {
		for _, id := range s.ticketIDs(op.path, `state = 'pending' AND id IN (SELECT ticket_id FROM held_requests)`) {
			s.w.a.decide(s.t, id, "bo", verdict)
		}
		return len(results) == copies
	})
	for range copies {
		out = append(out, <-results)
	}
	return out
}

// decideOpen decides a path's open tickets after their requests have ended, one after the other.
func (s *scenario) decideOpen(path string, verdict approvals.Verdict) {
	for _, id := range s.ticketIDs(path, `state = 'pending'`) {
		s.w.b.decide(s.t, id, "bo", verdict)
		dbtest.Eventually(s.t, "the ticket to end", func() bool {
			_, state, err := s.w.a.store.Version(s.t.Context(), tickets.Ref{ID: id})
			return err == nil && state.Final()
		})
	}
}

func (s *scenario) settle(path string) {
	dbtest.Eventually(s.t, "the calls to end", func() bool { return len(s.ticketIDs(path, `state IN ('approved', 'executing')`)) == 0 })
}

func (s *scenario) ticketIDs(path, where string) (ids []string) {
	require.NoError(s.t, s.w.pool.QueryRow(s.t.Context(),
		`SELECT ARRAY(SELECT id FROM tickets JOIN calls ON ticket_id = id WHERE path = $1 AND `+where+` ORDER BY id)`, path).Scan(&ids))
	return ids
}

func (s *scenario) count(from string, args ...any) (n int) {
	require.NoError(s.t, s.w.pool.QueryRow(s.t.Context(), `SELECT count(*) FROM `+from, args...).Scan(&n))
	return n
}
