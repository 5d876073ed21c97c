package api_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/policy"
)

const onRepeatConfiguration = `
callers: [{name: payroll, key_sha256: KEY_HASH, owners: [ana], upstreams: [api, paced]}]
people: [{name: ana, email: ana@example.com}, {name: bo, email: bo@example.com}]
x-stages: &stages [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]
upstreams:
  - {name: api, base_url: "UPSTREAM", preset: generic, mcp: true, max_response: 1KiB, hold: 0s, late_approval: on_repeat}
  - {name: paced, base_url: "UPSTREAM", preset: generic, max_response: 1KiB, rate: 1/s, late_approval: on_repeat}
rules:
  - {name: allowed, match: {path: /allowed}, action: allow}
  - {name: secret, match: {path: /secret}, sensitive: true, stages: *stages}
  - {name: eager, match: {path: /eager}, late_approval: send, stages: *stages}
  - {name: change, match: {}, stages: *stages}
`

// startOnRepeatProcess starts a process on w's database, with or without workers.
func startOnRepeatProcess(t *testing.T, w *holdWorld, config *policy.Config, key string, workers bool) *frontWorld {
	t.Helper()
	outbox, err := jobs.NewOutbox()
	require.NoError(t, err)
	store := dbtest.Store(t, w.pool, outbox)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	var listening sync.WaitGroup
	listening.Go(func() { store.Listen(ctx) })
	t.Cleanup(func() { stop(); listening.Wait() })
	runner := startRunner(t, jobs.Config{Pool: w.pool, Store: store, Outbox: outbox, Policy: func() *policy.Config { return config }})
	b := setupOn(t, store, func(c *api.Config) {
		if c.Now, c.RequestSend = wallClock, runner.RequestSend; workers {
			c.Direct = runner.Direct
			c.SubmitDirect = runner.SubmitDirect
		}
	})
	b.pool, b.config, b.key = w.pool, config, key
	return &frontWorld{bundle: b}
}

func TestLateApprovalOnRepeat(t *testing.T) {
	t.Parallel()
	w := &holdWorld{pool: dbtest.Pool(t), calls: make(map[string]int), handlers: make(map[string]http.HandlerFunc)}
	upstream := httptest.NewServer(http.HandlerFunc(w.serve))
	t.Cleanup(upstream.Close)
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	config := parseConfig(t, strings.NewReplacer("KEY_HASH", hash, "UPSTREAM", upstream.URL).Replace(onRepeatConfiguration))
	a, b := startOnRepeatProcess(t, w, config, key, true), startOnRepeatProcess(t, w, config, key, true)
	apiOnly := startOnRepeatProcess(t, w, config, key, false)

	// approveLate approves a ticket, and checks that its job sends nothing.
	approveLate := func(t *testing.T, id, path string) {
		t.Helper()
		a.approve(t, id, "bo")
		dbtest.Eventually(t, "the execute job has run", func() bool {
			var done bool
			err := w.pool.QueryRow(t.Context(), `SELECT bool_and(state = 'completed') FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`, id).Scan(&done)
			return err == nil && done
		})
		require.Zero(t, w.sent(path))
	}
	for name, c := range map[string]struct {
		upstream, path string
		repeatAt       *frontWorld
		large          bool
	}{
		"StreamsALargeResponseInAnotherProcess": {"api", "/large", b, true},
		"WaitsForARateLimitAndStillStreams":     {"paced", "/paced", b, true},
		"UsesAWorkerForASensitiveRule":          {"api", "/secret", a, false},
		"UsesAWorkerInAProcessWithoutOne":       {"api", "/elsewhere", apiOnly, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, want := "/proxy/"+c.upstream+c.path, "done"
			if c.large {
				want = longBody
				w.handle(c.path, writeLongBody)
			}
			first := a.send(t, "POST", url, "amount=5", "Prefer", "wait=0")
			id := requireOurs(t, first, approvals.Pending)
			require.Contains(t, string(first.raw), "Run the same command again within 4 h after the approval")
			require.Contains(t, string(first.raw), "also repeats its earlier calls")
			detail := first.field(t, "detail").(string)
			require.True(t, strings.HasPrefix(detail, "still waiting for approval from bo"), detail)
			require.LessOrEqual(t, len(strings.Fields(detail)), 50, detail)
			require.NotContains(t, string(first.raw), "will be sent if approved")
			approveLate(t, id, c.path)
			requireTheirs(t, a.send(t, "GET", "/proxy/"+c.upstream+"/allowed", "")) // takes the token of a rate limit
			got := c.repeatAt.send(t, "POST", url, "amount=5")
			require.Equal(t, id, requireTheirs(t, got))
			require.True(t, string(got.raw) == want, "got %d of %d bytes", len(got.raw), len(want))
			require.Equal(t, 1, w.sent(c.path))
			require.NotEqual(t, id, askOnce(t, a, url), "the next request is a new call")
		})
	}
	t.Run("SendsAtOnceForARequestThatIsStillWaiting", func(t *testing.T) {
		t.Parallel()
		response := postAsync(t, a, "/proxy/api/waiting", "Prefer", "wait=60")
		id := w.awaitHeld(t, "/waiting", 1)
		b.approve(t, id, "bo")
		require.Equal(t, id, requireTheirs(t, receive(t, response)))
	})
	t.Run("DoesNotAskToRepeatAMultipartUpload", func(t *testing.T) {
		t.Parallel()
		r := a.send(t, "POST", "/proxy/api/bucket/big?uploadId=a", "<CompleteMultipartUpload/>")
		requireOurs(t, r, approvals.Pending)
		require.Contains(t, string(r.raw), "must be approved while the command waits")
		require.NotContains(t, string(r.raw), "Run the same command again")
	})
	t.Run("ARuleOverridesTheUpstream", func(t *testing.T) {
		t.Parallel()
		id := askOnce(t, a, "/proxy/api/eager")
		a.approve(t, id, "bo")
		a.until(t, id, approvals.Succeeded)
	})
	t.Run("DoesNotApplyToTheTicketsAPI", func(t *testing.T) {
		t.Parallel()
		id := a.send(t, "POST", "/v1/tickets", `{"upstream":"api","method":"POST","path":"/rest"}`,
			"Content-Type", "application/json", "Idempotency-Key", freshKey()).id(t)
		a.approve(t, id, "bo")
		a.until(t, id, approvals.Succeeded)
	})
	t.Run("WaitForTicketSendsAToolCall", func(t *testing.T) {
		t.Parallel()
		text, id := callTool(t, a, key, "api_request", `{"method":"POST","path":"/tool"}`)
		require.Contains(t, text, "It is sent only while you wait for it")
		approveLate(t, id, "/tool")
		text, _ = callTool(t, b, key, "wait_for_ticket", `{"ticket":"`+id+`"}`)
		require.Contains(t, text, "done")
		_, state, err := a.store.Version(t.Context(), tickets.Ref{ID: id})
		require.NoError(t, err)
		require.Equal(t, approvals.Succeeded, state)
	})
}
