package api_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	goclient "countersign/client"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/policy"
)

const runBenchConfiguration = `
callers: [{name: ci, key_sha256: %s, upstreams: [api], limits: {submit: 120/m}}]
people: [{name: bo, email: bo@example.com}]
upstreams: [{name: api, base_url: %q, preset: generic}]
rules: [{name: change, match: {}, stages: &bo [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}]
runs: [{name: deploy, callers: [ci], covers: [change], max_calls: 10000, stages: *bo}]
`

// BenchmarkLongRun compares the last calls of a run of 10,000 with the calls around the 100th of another. Each call goes
// through /proxy to an upstream. The two runs take turns, so that other load slows both alike. Use -benchtime 1x.
func BenchmarkLongRun(b *testing.B) {
	const samples = 100
	g := newRunBench(b)
	for b.Loop() {
		long := g.start(b, approvals.MaxRunCalls-samples)
		short := g.start(b, 100-samples/2)
		var early, late []time.Duration
		for range samples {
			early, late = append(early, g.call(b, short)), append(late, g.call(b, long))
		}
		slices.Sort(early)
		slices.Sort(late)
		b.ReportMetric(early[samples/2].Seconds()*1000, "ms/100th")
		b.ReportMetric(late[samples/2].Seconds()*1000, "ms/10000th")
		b.ReportMetric(float64(late[samples/2])/float64(early[samples/2]), "ratio")
	}
}

// runBench is one process with workers.
type runBench struct {
	store   *db.Store
	config  *policy.Config
	client  *goclient.Client
	handler http.Handler
	calls   atomic.Int64
}

func newRunBench(b *testing.B) *runBench {
	b.Helper()
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "done") }))
	b.Cleanup(upstream.Close)
	key, hash, err := policy.NewKey()
	require.NoError(b, err)
	config, err := policy.Parse("bench.yaml", fmt.Appendf(nil, runBenchConfiguration, hash, upstream.URL), func(string) string { return "" })
	require.NoError(b, err)
	outbox, err := jobs.NewOutbox()
	require.NoError(b, err)
	pool, logger := dbtest.Pool(b), slog.New(slog.DiscardHandler)
	g := &runBench{store: dbtest.Store(b, pool, outbox), config: config}

	c := jobs.Config{Pool: pool, Store: g.store, Outbox: outbox, Policy: func() *policy.Config { return config }, Now: wallClock, Logger: logger}
	c.Executor, err = egress.NewExecutor(egress.ExecutorConfig{Version: "test", Now: wallClock})
	require.NoError(b, err)
	c.Deliverer, err = egress.NewDeliverer(egress.DelivererConfig{Version: "test", Now: wallClock})
	require.NoError(b, err)
	b.Cleanup(c.Deliverer.Close)
	runner, err := jobs.New(c)
	require.NoError(b, err)
	require.NoError(b, runner.Start(b.Context()))
	b.Cleanup(func() { require.NoError(b, runner.Stop(context.WithoutCancel(b.Context()))) })

	server, err := api.New(api.Config{
		Store: g.store, Policy: c.Policy, PublicURL: publicURL, CheckCall: checkCall, CheckCallbackURL: checkCallbackURL, Now: wallClock, Logger: logger,
		Direct: runner.Direct, SubmitDirect: runner.SubmitDirect,
	})
	require.NoError(b, err)
	g.handler = server.Handler()
	listener := httptest.NewServer(g.handler)
	b.Cleanup(listener.Close)
	g.client, err = goclient.New(goclient.Config{BaseURL: listener.URL, Key: goclient.Secret(key)})
	require.NoError(b, err)
	return g
}

// start returns a run that has made so many calls.
func (g *runBench) start(b *testing.B, calls int) *goclient.StartedRun {
	b.Helper()
	ticket, err := g.client.RequestRun(b.Context(), goclient.RunRequest{Name: "deploy"})
	require.NoError(b, err)
	_, err = g.store.Advance(b.Context(), tickets.Ref{ID: ticket.ID}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		bo := approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "api"}
		return t.Decide(bo, approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: t.Digest}, g.config.Directory(), now)
	})
	require.NoError(b, err)
	run, err := g.client.StartRun(b.Context(), ticket.ID, nil, nil)
	require.NoError(b, err)
	const parallel = 25
	for range calls / parallel {
		var group sync.WaitGroup
		for range parallel {
			group.Go(func() { g.call(b, run) })
		}
		group.Wait()
		_, err := run.Heartbeat(b.Context())
		require.NoError(b, err)
	}
	return run
}

// call makes a covered call to a new path, and returns how long it took.
func (g *runBench) call(b *testing.B, run *goclient.StartedRun) time.Duration {
	b.Helper()
	r := httptest.NewRequestWithContext(b.Context(), http.MethodPut, fmt.Sprint("/proxy/api/files/", g.calls.Add(1)), strings.NewReader("text"))
	r.Header.Set("Authorization", "Bearer "+string(run.Key))
	response, begin := httptest.NewRecorder(), wallClock()
	g.handler.ServeHTTP(response, r)
	took := wallClock().Sub(begin)
	assert.Equal(b, "done", response.Body.String())
	return took
}
