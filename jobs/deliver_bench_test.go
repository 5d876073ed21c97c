package jobs_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// receivers has healthy receivers, which record the delay from an event to its callback, and receivers that never
// respond.
type receivers struct {
	healthy, hung []string
	more          []string // healthy, but not measured

	mu   sync.Mutex
	took []time.Duration
}

func newReceivers(tb testing.TB, healthy, hung int) *receivers {
	tb.Helper()
	c := &receivers{}
	note := func(_ http.ResponseWriter, r *http.Request) {
		var body struct{ Timestamp time.Time }
		if json.NewDecoder(r.Body).Decode(&body) == nil && !slices.Contains(c.more, "http://"+r.Host) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.took = append(c.took, jobstest.WallClock().Sub(body.Timestamp))
		}
	}
	closing := make(chan struct{})
	hang := func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-closing:
		}
	}
	for i := range healthy + hung {
		answer, list := note, &c.healthy
		if i >= healthy {
			answer, list = hang, &c.hung
		}
		s := httptest.NewServer(http.HandlerFunc(answer))
		tb.Cleanup(s.Close)
		*list = append(*list, s.URL)
	}
	tb.Cleanup(func() { close(closing) })
	return c
}

// cut waits for a number of delays, returns them sorted, and resets the record.
func (c *receivers) cut(tb testing.TB, n int) []time.Duration {
	tb.Helper()
	dbtest.Eventually(tb, fmt.Sprintf("%d callbacks to healthy receivers", n), func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.took) >= n
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	out := c.took
	c.took = nil
	slices.Sort(out)
	return out
}

// crowded returns a world with a runner and many receivers.
func crowded(t *testing.T, healthy, hung int) (*world, *receivers) {
	t.Helper()
	w, c := setup(t), newReceivers(t, healthy, hung)
	var items []string
	for _, origin := range slices.Concat(c.healthy, c.hung) {
		items = append(items, fmt.Sprintf("{origin: %q, timeout: 10s}", origin))
	}
	w.origins(items...)
	w.Run(func(c *jobs.Config) { c.Schedule = egress.DefaultSchedule() })
	return w, c
}

// load submits denied calls at a steady rate, with callbacks to each receiver in turn. It returns how many go to the
// measured receivers. Other receivers get as many each.
func (w *world) load(c *receivers, n int, pause time.Duration) (told int) {
	w.TB.Helper()
	tick := time.NewTicker(pause)
	defer tick.Stop()
	var submitting sync.WaitGroup
	for i := range n {
		<-tick.C
		to := c.healthy[i%len(c.healthy)]
		told++
		submitting.Go(func() { w.Submit(jobstest.Call{Method: http.MethodPatch, Tell: to}) })
		others := slices.Concat(c.hung, c.more)
		if every := len(c.healthy) / max(len(others), 1); len(others) > 0 && i%every == 0 {
			to := others[i/every%len(others)]
			submitting.Go(func() { w.Submit(jobstest.Call{Method: http.MethodPatch, Tell: to}) })
		}
	}
	submitting.Wait()
	return told
}

// This measures the delay of callbacks to healthy receivers in three alternating cases: alone, beside 25% more healthy
// receivers, and beside as many that hang. The second shows the cost of the extra load, and the third the cost of
// hanging. CALLBACKS is the number of rounds, and HUNG the number of hanging receivers (50). Without CALLBACKS, one
// small round asserts only that all callbacks arrive.
func TestE2ECallbacksBesideReceiversThatHang(t *testing.T) {
	t.Parallel()
	turns, healthy, hung, n := 1, 20, 5, 100
	full, err := strconv.Atoi(os.Getenv("CALLBACKS"))
	if err == nil {
		turns, healthy, hung, n = full, 200, 50, 1000
		if some, err := strconv.Atoi(os.Getenv("HUNG")); err == nil {
			hung = some
		}
	}
	with, c := crowded(t, healthy, hung)
	arms := []arm{{name: "beside those that hang", world: with, receivers: c}}
	if err == nil {
		w, c := crowded(t, healthy, 0)
		more, further := crowded(t, healthy+hung, 0)
		further.healthy, further.more = further.healthy[:healthy], further.healthy[healthy:]
		arms = append(arms, arm{name: "alone", world: w, receivers: c}, arm{name: "beside others that answer", world: more, receivers: further})
	}
	for turn := range turns {
		for i := range arms { // another one first each time
			arms[(turn+i)%len(arms)].turn(t, n)
		}
	}
	for _, a := range arms {
		t.Logf("event to callback, %d healthy receivers, %d others, 100/s, %s: median of %d turns p50 %s p99 %s; p99 against this: %.2f",
			healthy, hung, a.name, turns, median(a.p50), median(a.p99), ratio(arms[0].p99, a.p99))
	}
	most := with.Number(`SELECT coalesce(max(n), 0) FROM (SELECT count(*) AS n FROM deliveries WHERE claimed_by IS NOT NULL GROUP BY endpoint_id) x`)
	require.LessOrEqual(t, most, 4, "places at one endpoint")
	require.Zero(t, with.Number(`SELECT count(*) FROM deliveries WHERE state = $1`, approvals.CallbackExhausted))
}

// arm is one of the compared cases.
type arm struct {
	name      string
	world     *world
	receivers *receivers
	p50, p99  []time.Duration // by turn
}

func (a *arm) turn(t *testing.T, n int) {
	t.Helper()
	took := a.receivers.cut(t, a.world.load(a.receivers, n, 10*time.Millisecond))
	a.p50 = append(a.p50, took[len(took)/2])
	a.p99 = append(a.p99, took[int(float64(len(took)-1)*0.99)])
}

func median[T cmp.Ordered](of []T) T {
	sorted := slices.Sorted(slices.Values(of))
	return sorted[len(sorted)/2]
}

// ratio returns the median of the ratios within each round, so that changing load on the machine affects both sides.
func ratio(a, b []time.Duration) float64 {
	var out []float64
	for i := range a {
		out = append(out, float64(a[i])/float64(b[i]))
	}
	return median(out)
}
