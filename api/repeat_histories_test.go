package api_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
)

// history is a scenario under on_repeat.
type history struct {
	scenario
	last operation
	// calls is how many calls the server had got when the last step ended.
	calls int
	// unreceived has the tickets of the approved writes whose client left before the response.
	unreceived map[operation]string
	counts     map[string]int
}

// TestE2ERepeatsAgainstStatefulUpstreamOnRepeat also interrupts clients, halts the gate and changes the upstream directly.
// It checks that every success is true and comes from a call of its own step, that nothing is sent while no request waits,
// and that a write whose result was lost is not sent again without an error. HISTORIES=n runs so many, from SEED on.
func TestE2ERepeatsAgainstStatefulUpstreamOnRepeat(t *testing.T) {
	t.Parallel()
	const atOnce, steps = 20, 8
	total, first := uint64(atOnce), uint64(1)
	for name, value := range map[string]*uint64{"HISTORIES": &total, "SEED": &first} {
		if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
			*value = n
		}
	}
	w, counts := setupOnRepeat(t), make(map[string]int)
	for from := first; from < first+total && !t.Failed(); from += atOnce {
		var group []*history
		for seed := from; seed < min(from+atOnce, first+total); seed++ {
			group = append(group, newHistory(w, seed))
		}
		haltAt := 1 + int(from/atOnce%(steps-3)) //nolint:gosec // a small number
		for step := 0; step < steps && !t.Failed(); step++ {
			stepTogether(t, w, group, step == haltAt)
		}
		for _, h := range group {
			for what, n := range h.counts {
				counts[what] += n
			}
		}
	}
	t.Logf("histories=%d %v", total, counts)
	if total >= atOnce {
		for _, what := range []string{"success", "interrupted in flight", "warned", "halted", "changed directly"} {
			require.Positive(t, counts[what], what)
		}
	}
}

func newHistory(w *holdWorld, seed uint64) *history {
	h := &history{unreceived: make(map[operation]string), counts: make(map[string]int), scenario: scenario{
		w: w, random: rand.New(rand.NewPCG(seed, seed)), successes: make(map[string]bool), //nolint:gosec // a repeatable test
		server: &statefulServer{values: make(map[string]string), byTicket: make(map[string]int)},
	}}
	h.root = fmt.Sprint([]string{"", "", "/secret", "/allowed"}[h.random.IntN(4)], "/", seed)
	h.object, h.allowed = objects[h.random.IntN(len(objects))], strings.HasPrefix(h.root, "/allowed")
	for _, op := range h.object {
		w.handle(h.root+op.path, h.server.ServeHTTP)
	}
	return h
}

// stepTogether runs one step of each history, because a halt stops them all.
func stepTogether(t *testing.T, w *holdWorld, group []*history, halted bool) {
	t.Helper()
	if halted {
		w.halt(t, true)
		defer w.halt(t, false)
	}
	var all sync.WaitGroup
	for _, h := range group {
		all.Go(func() {
			t.Run(strings.ReplaceAll(h.root, "/", "_"), func(t *testing.T) {
				h.t = t
				h.step(halted)
			})
		})
	}
	all.Wait()
}

func (h *history) serverCalls() (n int) {
	h.server.locked(func() { n = h.server.calls })
	return n
}

func (h *history) anyOperation() operation {
	op := h.object[h.random.IntN(len(h.object))]
	op.path = h.root + op.path
	return op
}

func (h *history) step(halted bool) {
	h.check(h.serverCalls() == h.calls, "a call was sent while no request waited")
	if h.random.IntN(2) == 0 {
		op := h.anyOperation()
		h.server.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(h.t.Context(), op.method, op.path, strings.NewReader(op.body)))
		h.log = append(h.log, fmt.Sprintf("%+v directly", op))
		h.counts["changed directly"]++
	}
	if h.last.path == "" || h.random.IntN(3) == 0 {
		h.last = h.anyOperation()
	}
	op, before, lost := h.last, h.serverCalls(), h.unreceived[h.last]
	op.keyed = h.random.IntN(3) == 0
	var what string
	var results []string
	switch kind := h.random.IntN(4); {
	case lost != "":
		what = "warned"
		h.warned(op, lost)
	case halted:
		what, results = "halted", h.leaveEarly(op)
	case kind == 0:
		what, results = "approved late", h.leaveEarly(op)
	case kind == 1:
		what, results = "interrupted in flight", h.interrupt(op)
	default:
		what, results = "waited", h.wait(op)
	}
	h.counts[what]++
	h.log = append(h.log, fmt.Sprintf("%+v %s: %q", op, what, results))
	h.calls = h.serverCalls()
	h.check(h.calls == before || (!halted && lost == ""), "a call was sent")
	for _, result := range slices.DeleteFunc(results, func(r string) bool { return r == "" }) {
		h.checkSuccess(op, result, before)
		var number int
		_, _ = fmt.Sscanf(result, "call %d:", &number)
		h.check(number > before, "a request got a stored success: %s", result)
		h.counts["success"]++
	}
	h.server.locked(func() {
		for key, n := range h.server.byTicket {
			h.check(n == 1, "%s was sent %d times", key, n)
		}
	})
}

func (h *history) approvePending(path string) {
	for _, id := range h.ticketIDs(path, `state = 'pending'`) {
		h.w.b.approve(h.t, id, "bo")
	}
}

// leaveEarly sends a request that does not wait, and has it approved afterwards.
func (h *history) leaveEarly(op operation) []string {
	result := h.send(h.t.Context(), h.request(op, "Prefer", "wait=0"))
	h.approvePending(op.path)
	return []string{result}
}

// wait sends a request, or two without a key at once, and has them approved while they wait.
func (h *history) wait(op operation) (out []string) {
	copies := 1
	if !op.keyed {
		copies += h.random.IntN(2)
	}
	results := make(chan string, copies)
	for range copies {
		request := h.request(op)
		go func() { results <- h.send(request.Context(), request) }()
	}
	dbtest.Eventually(h.t, "the requests to end", func() bool {
		h.approvePending(op.path)
		return len(results) == copies
	})
	for range copies {
		out = append(out, <-results)
	}
	h.awaitIdle(op.path)
	return out
}

// interrupt has a request approved, and ends it while the server has its call.
func (h *history) interrupt(op operation) []string {
	stall, before := make(chan struct{}), h.serverCalls()
	h.server.locked(func() { h.server.stall = stall })
	resume := sync.OnceFunc(func() {
		h.server.locked(func() { h.server.stall = nil })
		close(stall)
	})
	defer resume()
	ctx, leave := context.WithCancel(h.t.Context())
	defer leave()
	results, request := make(chan string, 1), h.request(op)
	go func() { results <- h.send(ctx, request) }()
	dbtest.Eventually(h.t, "the call to arrive", func() bool {
		h.approvePending(op.path)
		return h.serverCalls() > before || len(results) > 0
	})
	leave()
	result := <-results
	h.w.awaitDeparture(h.t, op.path)
	running := h.ticketIDs(op.path, `state = 'executing'`)
	if len(running) == 1 && !h.allowed && op.method != http.MethodGet {
		h.unreceived[h.last] = running[0]
	}
	resume()
	h.awaitIdle(op.path)
	return []string{result}
}

func (h *history) awaitIdle(path string) {
	dbtest.Eventually(h.t, "the calls to end", func() bool { return len(h.ticketIDs(path, `state = 'executing'`)) == 0 })
	h.w.awaitDeparture(h.t, path)
}

// warned checks the error for a write whose result was lost. Its client may then follow the advice.
func (h *history) warned(op operation, id string) {
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(h.request(op, "Prefer", "wait=0"))
	require.NoError(h.t, err)
	require.NoError(h.t, response.Body.Close())
	got := []string{response.Header.Get("Countersign-Ticket"), response.Header.Get("Countersign-State")}
	h.check(slices.Equal(got, []string{id, string(approvals.Succeeded)}), "the repeat of %s got %d %v", id, response.StatusCode, got)
	if h.random.IntN(3) > 0 {
		require.Equal(h.t, http.StatusOK, h.w.a.send(h.t, "GET", "/v1/tickets/"+id+"/result", "").status)
		delete(h.unreceived, h.last)
	}
}
