package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"countersign/policy"
	"countersign/test/harness"
)

// peers are the upstream, the callback receiver and Slack, as cheap as possible. They record when each ticket reached them.
type peers struct {
	upstream, receiver, slack *httptest.Server // they run until this process exits
	keys                      harness.Keys
	people                    []person
	approvals, posts          atomic.Int64

	mu      sync.Mutex
	tickets map[string]*ticketTimes
}

// ticketTimes says when a ticket's call and its callback arrived. The upstream responds at once.
type ticketTimes struct {
	arrivedAt, calledAt time.Time
	called              chan struct{} // closed when calledAt is set
}

// person approves over the API, because Slack takes only a few cards a second.
type person struct{ name, slack, key, hash string }

const (
	signingSecret = "bench-signing-secret"
	botToken      = "xoxb-bench"
	channel       = "C0BENCH"
	team, app     = "T0BENCH", "A0BENCH"
	// The approvals are spread over this many people, because each may send 20 requests a second.
	approvers = 40
)

func newPeers(people int) (*peers, error) {
	keys, err := harness.NewKeys("bench")
	if err != nil {
		return nil, err
	}
	w := &peers{keys: keys, tickets: map[string]*ticketTimes{}}
	for n := range people {
		key, hash, err := policy.NewPersonKey()
		if err != nil {
			return nil, err
		}
		w.people = append(w.people, person{name: fmt.Sprintf("p%02d", n), slack: fmt.Sprintf("U0P%02d", n), key: key, hash: hash})
	}
	w.upstream = httptest.NewServer(http.HandlerFunc(w.serveUpstream))
	w.receiver = httptest.NewServer(http.HandlerFunc(w.serveReceiver))
	w.slack = httptest.NewServer(http.HandlerFunc(w.serveSlack))
	return w, nil
}

// update changes the times of a ticket, and returns a copy of them.
func (w *peers) update(id string, change func(*ticketTimes)) ticketTimes {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tickets[id] == nil {
		w.tickets[id] = &ticketTimes{called: make(chan struct{})}
	}
	change(w.tickets[id])
	return *w.tickets[id]
}

func (w *peers) times(id string) ticketTimes { return w.update(id, func(*ticketTimes) {}) }

func (w *peers) serveUpstream(rw http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet { // allowed calls need no times
		w.update(r.Header.Get("Idempotency-Key"), func(t *ticketTimes) { t.arrivedAt = time.Now() })
	}
	rw.Header().Set("Content-Type", "application/json")
	response := []byte(`{"ok":true}`)
	if strings.Contains(r.URL.Path, "/echo/") {
		response, _ = io.ReadAll(r.Body)
	}
	_, _ = rw.Write(response)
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
	w.update(event.Data.TicketID, func(t *ticketTimes) {
		if t.calledAt.IsZero() {
			t.calledAt = now
			close(t.called)
		}
	})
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
		_, _ = fmt.Fprintf(rw, `{"ok":true,"team_id":"%s","user_id":"U0BOT","bot_id":"B0BOT","app_id":"%s","url":"%s/"}`, team, app, w.slack.URL)
	case "users.info":
		_, _ = fmt.Fprintf(rw, `{"ok":true,"user":{"id":%q,"team_id":"%s","name":"approver","profile":{}}}`, r.Form.Get("user"), team)
	case "conversations.info":
		_, _ = fmt.Fprintf(rw, `{"ok":true,"channel":{"id":%q,"name":"bench","is_member":true}}`, r.Form.Get("channel"))
	case "conversations.history", "conversations.replies":
		_, _ = rw.Write([]byte(`{"ok":true,"messages":[],"has_more":false}`))
	case "usergroups.list":
		_, _ = rw.Write([]byte(`{"ok":true,"usergroups":[]}`))
	default:
		ts := fmt.Sprintf("1700000000.%06d", w.posts.Add(1))
		_, _ = fmt.Fprintf(rw, `{"ok":true,"channel":"C0BENCH","ts":"%s","message":{}}`, ts)
	}
}

// slackSection returns the part of the configuration that leads to a Slack.
func slackSection(url string) string {
	return fmt.Sprintf(`slack: {bot_token: env:BENCH_TOKEN, signing_secrets: [env:BENCH_SIGNING], api_url: "%s/api/", team_ids: [%s], app_id: %s, channel: C0BENCH}
`, url, team, app)
}

// configuration returns the rest of the service's configuration. One receiver stands for many, so its concurrency is high.
func (w *peers) configuration(listen, keyHash string) (yaml string, env []string) {
	env = append(w.keys.Env(),
		"BENCH_TOKEN="+botToken, "BENCH_SIGNING="+signingSecret, "BENCH_KEY="+keyHash,
		"BENCH_CALLBACK=whsec_"+base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32))),
	)
	var entries, names []string
	for _, p := range w.people {
		entries = append(entries, fmt.Sprintf(`{name: %s, slack: %s, key_sha256: %s}`, p.name, p.slack, p.hash))
		names = append(names, p.name)
	}
	return harness.KeysConfig + fmt.Sprintf(`
server: {listen: "%s", public_url: "http://%s", drain: 10s}
people: [%s]
groups: [{name: security, members: [%s]}]
callers: [{name: bench, key_sha256: env:BENCH_KEY, limits: {waiting: 20000, open: 1000000}, upstreams: [billing], callbacks: {verification: waived, origins: [{origin: "%s", concurrency: 64}], secret: env:BENCH_CALLBACK}}]
upstreams: [{name: billing, base_url: "%s/v1", timeout: 10s, mcp: true}]
egress: {callbacks: {allow_loopback: true, allow_http: true}}
rules:
  - name: two
    match: {upstream: billing, methods: [DELETE]}
    stages: [{name: security, need: [{from: [security], approvals: 2}]}]
`, listen, listen, strings.Join(entries, ", "), strings.Join(names, ", "), w.receiver.URL, w.upstream.URL), env
}
