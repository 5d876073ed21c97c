package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"countersign/audit"
	"countersign/envelope"
	"countersign/policy"
)

// world is everything round the service, as light as it can be: an upstream, a receiver and a
// Slack that takes everything. It notes when each was reached.
type world struct {
	upstream, receiver, slack string
	// keyset is one for all processes on the database.
	keyset, eventKey, checkpointKey string
	// extraRules are appended to the rules. Only the step that needs them sets them, because the release may not load them.
	extraRules string
	// withTools adds the upstreams of toolUpstreams, which the release cannot load either.
	withTools bool

	mu       sync.Mutex
	arrived  map[string]time.Time // ticket → first byte at the upstream
	answered map[string]time.Time
	called   map[string]time.Time // ticket → callback received
	posted   int
	// awaited are told when the callback of their ticket comes.
	awaited map[string]chan struct{}

	people []person
	opened chan opened // tickets that wait for their approvals
}

// person approves over the API: of cards Slack takes a few a second.
type person struct{ name, slack, key, hash string }

// opened is a ticket as its submit was answered.
type opened struct {
	ID     string `json:"id"`
	Digest string `json:"digest"`
}

const (
	signingSecret = "bench-signing-secret"
	team, app     = "T0BENCH", "A0BENCH"
	// people share the approvals, since each may ask 20 times a second.
	people = 40
)

func newWorld(ctx context.Context) (*world, error) {
	keyset, err := envelope.NewKeyset()
	if err != nil {
		return nil, err
	}
	eventKey, _, err := audit.NewKey("bench/events")
	if err != nil {
		return nil, err
	}
	checkpointKey, _, err := audit.NewKey("bench")
	if err != nil {
		return nil, err
	}
	w := &world{
		keyset: keyset, eventKey: eventKey, checkpointKey: checkpointKey, arrived: map[string]time.Time{}, answered: map[string]time.Time{},
		called: map[string]time.Time{}, awaited: map[string]chan struct{}{}, opened: make(chan opened, 100_000),
	}
	for n := range people {
		key, hash, err := policy.NewPersonKey()
		if err != nil {
			return nil, err
		}
		w.people = append(w.people, person{name: fmt.Sprintf("p%02d", n), slack: fmt.Sprintf("U0P%02d", n), key: key, hash: hash})
	}
	for _, part := range []struct {
		url *string
		h   http.HandlerFunc
	}{{&w.upstream, w.serveUpstream}, {&w.receiver, w.serveReceiver}, {&w.slack, w.serveSlack}} {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		*part.url = "http://" + l.Addr().String()
		srv := &http.Server{Handler: part.h, ReadHeaderTimeout: 10 * time.Second}
		go func() { _ = srv.Serve(l) }() // ends with the process
	}
	return w, nil
}

func (w *world) serveUpstream(rw http.ResponseWriter, r *http.Request) {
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
	w.arrived[id], w.answered[id] = now, time.Now()
}

func (w *world) serveReceiver(rw http.ResponseWriter, r *http.Request) {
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
	if told, ok := w.awaited[event.Data.TicketID]; ok {
		delete(w.awaited, event.Data.TicketID)
		close(told)
	}
}

// callOf ends when the callback of a ticket has come.
func (w *world) callOf(id string) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	told := make(chan struct{})
	if _, came := w.called[id]; came {
		close(told)
	} else {
		w.awaited[id] = told
	}
	return told
}

// wasCalled reports whether the callback of a ticket has come.
func (w *world) wasCalled(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ok := w.called[id]
	return ok
}

// serveSlack says yes to everything, and what it is asked of people and channels.
func (w *world) serveSlack(rw http.ResponseWriter, r *http.Request) {
	rw.Header().Set("Content-Type", "application/json")
	if err := r.ParseForm(); err != nil {
		rw.WriteHeader(http.StatusBadRequest)
		return
	}
	switch r.URL.Path[strings.LastIndexByte(r.URL.Path, '/')+1:] {
	case "auth.test":
		_, _ = fmt.Fprintf(rw, `{"ok":true,"team_id":"%s","user_id":"U0BOT","bot_id":"B0BOT","app_id":"%s","url":"%s/"}`, team, app, w.slack)
	case "users.info":
		_, _ = fmt.Fprintf(rw, `{"ok":true,"user":{"id":%q,"team_id":"%s","name":"somebody","profile":{}}}`, r.Form.Get("user"), team)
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

// configuration is what the service runs with. One receiver stands for many, and so takes as many
// callbacks at a time as there are tickets in flight.
func (w *world) configuration(listen, keyHash string) (yaml string, env []string) {
	env = []string{
		"BENCH_KEYSET=" + w.keyset, "BENCH_EVENT_KEY=" + w.eventKey, "BENCH_CHECKPOINT_KEY=" + w.checkpointKey,
		"BENCH_TOKEN=xoxb-bench", "BENCH_SIGNING=" + signingSecret, "BENCH_KEY=" + keyHash,
		"BENCH_CALLBACK=whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32))),
	}
	var everybody, names []string
	for _, p := range w.people {
		everybody = append(everybody, fmt.Sprintf(`{name: %s, slack: %s, key_sha256: %s}`, p.name, p.slack, p.hash))
		names = append(names, p.name)
	}
	allowed, upstreams := "billing", ""
	if w.withTools {
		allowed, upstreams = "billing, tools, raw", w.toolUpstreams()
	}
	return fmt.Sprintf(`
server: {listen: "%s", public_url: "http://%s", drain: 10s}
encryption: {keyset: env:BENCH_KEYSET}
audit: {event_key: env:BENCH_EVENT_KEY, checkpoint_key: env:BENCH_CHECKPOINT_KEY}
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
  - name: few
    match: {upstream: billing, methods: [PUT]}
    stages: [{name: peers, need: [{from: [p00, p01, p02], approvals: 2}]}]
  - name: short
    match: {upstream: billing, methods: [POST]}
    expires_in: 2s
    stages: [{name: security, need: [{from: [security], approvals: 2}]}]
`, listen, listen, w.slack, team, app, strings.Join(everybody, ", "), strings.Join(names, ", "), allowed, w.receiver, w.upstream, upstreams) + w.extraRules, env
}
