package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"countersign/internal/testtools/harness"
	"countersign/policy"
)

// peers are the upstream, the callback receiver and Slack, as cheap as possible. They record when each ticket reached them.
type peers struct {
	upstream, receiver, slack string
	keys                      harness.Keys
	// extraRules are appended to the rules. Only the step that needs them sets them, because the release may not load them.
	extraRules string
	// withTools adds the upstreams of toolUpstreams, which the release cannot load either.
	withTools bool

	mu        sync.Mutex
	arrived   map[string]time.Time // ticket → first byte at the upstream
	responded map[string]time.Time
	called    map[string]time.Time // ticket → callback received
	posted    int
	// awaited has channels that are closed when the callback of their ticket arrives.
	awaited map[string]chan struct{}

	people []person
	opened chan opened // tickets that wait for their approvals
}

// person approves over the API, because Slack takes only a few cards a second.
type person struct{ name, slack, key, hash string }

// opened is the response to a submit.
type opened struct {
	ID     string `json:"id"`
	Digest string `json:"digest"`
}

const (
	signingSecret = "bench-signing-secret"
	team, app     = "T0BENCH", "A0BENCH"
	// The approvals are spread over this many people, because each may send 20 requests a second.
	people = 40
)

func newPeers() (*peers, error) {
	keys, err := harness.NewKeys("bench")
	if err != nil {
		return nil, err
	}
	w := &peers{
		keys: keys, arrived: map[string]time.Time{}, responded: map[string]time.Time{},
		called: map[string]time.Time{}, awaited: map[string]chan struct{}{}, opened: make(chan opened, 100_000),
	}
	for n := range people {
		key, hash, err := policy.NewPersonKey()
		if err != nil {
			return nil, err
		}
		w.people = append(w.people, person{name: fmt.Sprintf("p%02d", n), slack: fmt.Sprintf("U0P%02d", n), key: key, hash: hash})
	}
	// The servers run until this process exits.
	w.upstream = httptest.NewServer(http.HandlerFunc(w.serveUpstream)).URL
	w.receiver = httptest.NewServer(http.HandlerFunc(w.serveReceiver)).URL
	w.slack = httptest.NewServer(http.HandlerFunc(w.serveSlack)).URL
	return w, nil
}

func (w *peers) serveUpstream(rw http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/mcp" {
		serveMCP(rw, r)
		return
	}
	id, now := r.Header.Get("Idempotency-Key"), time.Now()
	rw.Header().Set("Content-Type", "application/json")
	_, _ = rw.Write([]byte(`{"ok":true}`))
	if r.Method == http.MethodGet { // only the proxy step sends GETs, and it needs no times
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.arrived[id], w.responded[id] = now, time.Now()
}

func (w *peers) serveReceiver(rw http.ResponseWriter, r *http.Request) {
	now := time.Now()
	var event struct {
		Data struct {
			TicketID string `json:"ticket_id"`
		} `json:"data"`
	}
	if err := json.NewDecoder(r.Body).Decode(&event); err != nil {
		rw.WriteHeader(http.StatusBadRequest)
		return
	}
	rw.WriteHeader(http.StatusNoContent)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.called[event.Data.TicketID] = now
	if done, ok := w.awaited[event.Data.TicketID]; ok {
		delete(w.awaited, event.Data.TicketID)
		close(done)
	}
}

// callbackOf returns a channel that is closed when the callback of a ticket has arrived.
func (w *peers) callbackOf(id string) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	done := make(chan struct{})
	if _, ok := w.called[id]; ok {
		close(done)
	} else {
		w.awaited[id] = done
	}
	return done
}

// wasCalled reports whether the callback of a ticket has come.
func (w *peers) wasCalled(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ok := w.called[id]
	return ok
}

// serveSlack responds to every method with success.
func (w *peers) serveSlack(rw http.ResponseWriter, r *http.Request) {
	rw.Header().Set("Content-Type", "application/json")
	if err := r.ParseForm(); err != nil {
		rw.WriteHeader(http.StatusBadRequest)
		return
	}
	switch r.URL.Path[strings.LastIndexByte(r.URL.Path, '/')+1:] {
	case "auth.test":
		_, _ = fmt.Fprintf(rw, `{"ok":true,"team_id":"%s","user_id":"U0BOT","bot_id":"B0BOT","app_id":"%s","url":"%s/"}`, team, app, w.slack)
	case "users.info":
		_, _ = fmt.Fprintf(rw, `{"ok":true,"user":{"id":%q,"team_id":"%s","name":"approver","profile":{}}}`, r.Form.Get("user"), team)
	case "conversations.info":
		_, _ = fmt.Fprintf(rw, `{"ok":true,"channel":{"id":%q,"name":"bench","is_member":true}}`, r.Form.Get("channel"))
	case "conversations.history", "conversations.replies":
		_, _ = rw.Write([]byte(`{"ok":true,"messages":[],"has_more":false}`))
	case "usergroups.list":
		_, _ = rw.Write([]byte(`{"ok":true,"usergroups":[]}`))
	default:
		w.mu.Lock()
		w.posted++
		ts := fmt.Sprintf("1700000000.%06d", w.posted)
		w.mu.Unlock()
		_, _ = fmt.Fprintf(rw, `{"ok":true,"channel":"C0BENCH","ts":"%s","message":{}}`, ts)
	}
}

// configuration returns the service's configuration. One receiver stands for many, so its concurrency is high.
func (w *peers) configuration(listen, keyHash string) (yaml string, env []string) {
	env = append(w.keys.Env(),
		"BENCH_TOKEN=xoxb-bench", "BENCH_SIGNING="+signingSecret, "BENCH_KEY="+keyHash,
		"BENCH_CALLBACK=whsec_"+base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32))),
	)
	var entries, names []string
	for _, p := range w.people {
		entries = append(entries, fmt.Sprintf(`{name: %s, slack: %s, key_sha256: %s}`, p.name, p.slack, p.hash))
		names = append(names, p.name)
	}
	allowed, upstreams := "billing", ""
	if w.withTools {
		allowed, upstreams = "billing, tools, raw", w.toolUpstreams()
	}
	return harness.KeysConfig + fmt.Sprintf(`
server: {listen: "%s", public_url: "http://%s", drain: 10s}
slack: {bot_token: env:BENCH_TOKEN, signing_secrets: [env:BENCH_SIGNING], api_url: "%s/api/", team_ids: [%s], app_id: %s, channel: C0BENCH}
people: [%s]
groups: [{name: security, members: [%s]}]
callers: [{name: bench, key_sha256: env:BENCH_KEY, limits: {waiting: 20000, open: 1000000}, upstreams: [%s], callbacks: {verification: waived, origins: [{origin: "%s", concurrency: 64}], secret: env:BENCH_CALLBACK}}]
upstreams: [{name: billing, base_url: "%s/v1", timeout: 10s}%s]
egress: {callbacks: {allow_loopback: true, allow_http: true}}
rules:
  - name: two
    match: {upstream: billing, methods: [DELETE]}
    stages: [{name: security, need: [{from: [security], approvals: 2}]}]
  - name: short
    match: {upstream: billing, methods: [POST]}
    expires_in: 2s
    stages: [{name: security, need: [{from: [security], approvals: 2}]}]
`, listen, listen, w.slack, team, app, strings.Join(entries, ", "), strings.Join(names, ", "), allowed, w.receiver, w.upstream, upstreams) + w.extraRules, env
}
