package api_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/policy"
)

const holdConfiguration = `
callers:
  - name: payroll
    keys: [{name: main, sha256: KEY_HASH}, {name: submits, sha256: SUBMIT_HASH, scopes: [submit]}]
    owners: [ana]
    upstreams: [api, stripe, aws, cluster, files, plain, watch]
    callbacks: {verification: waived, origins: ["UPSTREAM"], secret: env:CALLBACK_SECRET}
  - {name: other, key_sha256: OTHER_HASH, owners: [ana], upstreams: [api]}
egress: {callbacks: {allow_loopback: true, allow_http: true, allow_ports: [UPSTREAM_PORT]}}
people:
  - {name: ana, email: ana@example.com}
  - {name: bo, email: bo@example.com}
upstreams:
  - {name: api, base_url: "UPSTREAM", preset: generic, max_response: 1KiB, hold: 1m, mcp: true}
  - {name: aws, base_url: "UPSTREAM", preset: aws, key_from: [bearer]}
  - {name: cluster, base_url: "UPSTREAM", preset: kubernetes}
  - {name: files, base_url: "UPSTREAM/files", protocol: mcp, hold: 0s}
  - {name: stripe, base_url: "UPSTREAM", preset: stripe}
  - {name: plain, base_url: "UPSTREAM"}
  - {name: watch, base_url: "UPSTREAM", preset: generic, timeout: 500ms, idle_timeout: 1m}
rules:
  - {name: keyed, match: {path: /keyed}, action: allow, idempotency_key: required}
  - {name: allowed, match: {path: "/allowed/{rest...}"}, action: allow}
  - {name: budgeted, match: {path: "/budgeted/{rest...}"}, action: allow, budget: {calls: 100, per: 1h}}
  - name: change
    match: {}
    stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]
`

// holdWorld is two processes with workers on one database, and an upstream that counts its calls by path.
type holdWorld struct {
	a, b     *frontWorld
	upstream *httptest.Server
	pool     *pgxpool.Pool
	runner   *jobs.Runner // of the latest process
	// configText is the configuration of both processes. submitKey is a key of payroll that cannot read.
	configText, submitKey string

	mu       sync.Mutex
	calls    map[string]int
	handlers map[string]http.HandlerFunc
}

var withPreset = regexp.MustCompile(`(?m)preset: .*}$`)

// setupHold starts the world. An upstream with a preset gets late_approval: send, unless an edit sets it.
// edits are pairs of old and new text in its configuration.
func setupHold(t *testing.T, edits ...string) *holdWorld {
	t.Helper()
	w := &holdWorld{pool: dbtest.Pool(t), calls: make(map[string]int), handlers: make(map[string]http.HandlerFunc)}
	upstream := httptest.NewServer(http.HandlerFunc(w.serve))
	t.Cleanup(upstream.Close)
	w.upstream = upstream
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	other, otherHash, err := policy.NewKey()
	require.NoError(t, err)
	submitKey, submitHash, err := policy.NewKey()
	require.NoError(t, err)
	w.submitKey = submitKey
	w.configText = strings.NewReplacer("KEY_HASH", hash, "OTHER_HASH", otherHash, "SUBMIT_HASH", submitHash,
		"UPSTREAM_PORT", upstream.URL[strings.LastIndex(upstream.URL, ":")+1:], "UPSTREAM", upstream.URL).Replace(strings.NewReplacer(edits...).Replace(holdConfiguration))
	w.configText = withPreset.ReplaceAllStringFunc(w.configText, func(upstream string) string {
		if strings.Contains(upstream, "late_approval") {
			return upstream
		}
		return strings.TrimSuffix(upstream, "}") + ", late_approval: send}"
	})
	config := parseConfig(t, w.configText)
	w.a, w.b = w.startProcess(t, config), w.startProcess(t, config)
	for _, p := range []*frontWorld{w.a, w.b} {
		p.key, p.other = key, other
	}
	return w
}

func (w *holdWorld) startProcess(t *testing.T, config *policy.Config, changes ...func(*api.Config)) *frontWorld {
	t.Helper()
	outbox, err := jobs.NewOutbox()
	require.NoError(t, err)
	store := dbtest.Store(t, w.pool, outbox)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	var listening sync.WaitGroup
	listening.Go(func() { store.Listen(ctx) })
	t.Cleanup(func() { stop(); listening.Wait() })
	runner := startRunner(t, jobs.Config{Pool: w.pool, Store: store, Outbox: outbox, Policy: func() *policy.Config { return config }})
	w.runner = runner
	b := setupOn(t, store, func(c *api.Config) {
		c.Now, c.ListTools, c.ToolInstructions = wallClock, runner.ListTools, runner.ToolInstructions
		c.CheckCallbackURL = func(string) (string, error) { return w.upstream.URL, nil }
		c.Direct = runner.Direct
		c.SubmitDirect = runner.SubmitDirect
		for _, change := range changes {
			change(c)
		}
	})
	b.pool, b.config = w.pool, config
	return &frontWorld{bundle: b}
}

func (w *holdWorld) serve(rw http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	w.mu.Lock()
	w.calls[r.URL.Path]++
	handler := w.handlers[r.URL.Path]
	w.mu.Unlock()
	if handler != nil {
		handler(rw, r)
		return
	}
	_, _ = io.WriteString(rw, "done")
}

func (w *holdWorld) handle(path string, handler http.HandlerFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.handlers[path] = handler
}

func (w *holdWorld) sent(path string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls[path]
}

// tickets lists the tickets for a path, oldest first.
func (w *holdWorld) tickets(t *testing.T, path string) (ids []string) {
	t.Helper()
	require.NoError(t, w.pool.QueryRow(t.Context(), `SELECT ARRAY(SELECT ticket_id FROM calls WHERE path = $1 ORDER BY 1)`, path).Scan(&ids))
	return ids
}

// awaitHeld waits until n requests for a path are held, and returns their ticket.
func (w *holdWorld) awaitHeld(t *testing.T, path string, n int) (id string) {
	t.Helper()
	dbtest.Eventually(t, "requests to be held", func() bool {
		var held int
		err := w.pool.QueryRow(t.Context(), `SELECT count(*), coalesce(min(ticket_id), '') FROM held_requests JOIN calls USING (ticket_id) WHERE path = $1`,
			path).Scan(&held, &id)
		return err == nil && held == n
	})
	return id
}

// postAsync sends a request and returns a channel for its response.
func postAsync(t *testing.T, p *frontWorld, path string, pairs ...string) <-chan reply {
	t.Helper()
	out := make(chan reply, 1)
	go func() { out <- p.send(t, "POST", path, "amount=5", pairs...) }()
	return out
}

// askOnce sends a request that is not held, and returns the ticket that it still waits for.
func askOnce(t *testing.T, p *frontWorld, path string, pairs ...string) string {
	t.Helper()
	r := p.send(t, "POST", path, "amount=5", append(pairs, "Prefer", "wait=0")...)
	require.Equal(t, http.StatusFailedDependency, r.status, "%s", r.raw)
	return requireOurs(t, r, approvals.Pending)
}

func (w *holdWorld) cancel(t *testing.T, id string) {
	t.Helper()
	r := w.a.send(t, "POST", "/v1/tickets/"+id+"/cancel", "{}", "Content-Type", "application/json")
	require.Less(t, r.status, 300, "%s", r.raw)
	_, state, err := w.a.store.Version(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.Equal(t, approvals.Cancelled, state)
}
