package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"countersign/policy"
	"countersign/slack/emulator"
	"countersign/test/harness"
)

// peers are the upstream, the callback receiver, Slack, the callers and the approvers. They record what they see,
// and no fault affects those records.
type peers struct {
	observed
	upstream, receiver string
	large              string // the upstream with large responses
	slack              *emulator.Server
	config             string
	env                []string
	key                string // the caller's
	otherKey           string // the key of another caller, which sends few calls
	people             []person
	replicas           []*replica
	// broken makes the receiver respond with 503.
	broken atomic.Bool
	keys   harness.Keys
}

// person is an approver with an API key and a Slack account.
type person struct{ name, slack, key, hash string }

const (
	approvalsChannel = "C01BILLING"
	signingSecret    = "canary-signing-secret"
)

// canaries are secrets that must not appear in any output.
var canaries = []string{"xoxb-canary-bot", signingSecret, "canary-upstream-token", base64.StdEncoding.EncodeToString([]byte(strings.Repeat("canary", 6)))}

func newPeers(ctx context.Context, dir string) (*peers, error) {
	w := &peers{slack: emulator.New(emulator.Config{
		Workspace: emulator.Demo(), BotToken: emulator.Secret(canaries[0]), SigningSecret: emulator.Secret(signingSecret),
	})}
	var err error
	if w.observed, err = newObserved(dir); err != nil {
		return nil, err
	}
	if w.keys, err = harness.NewKeys("crash"); err != nil {
		return nil, err
	}
	if _, err := w.slack.Start(ctx, "127.0.0.1:0"); err != nil {
		return nil, err
	}
	// The servers run until this process exits.
	w.upstream = httptest.NewServer(http.HandlerFunc(w.serveUpstream)).URL
	w.large = httptest.NewServer(http.HandlerFunc(serveLarge)).URL
	w.receiver = httptest.NewServer(http.HandlerFunc(w.serveReceiver)).URL
	for _, id := range []string{"U02BO", "U02CHEN", "U02DEV", "U02ANA"} {
		key, hash, err := policy.NewPersonKey()
		if err != nil {
			return nil, err
		}
		w.people = append(w.people, person{name: strings.ToLower(id[3:]), slack: id, key: key, hash: hash})
	}
	w.config = filepath.Join(dir, "countersign.yaml")
	return w, w.configure("{waiting: 20000, open: 1000000}")
}

// configure writes the replicas' configuration, with new keys for the callers. limits apply to the first caller.
func (w *peers) configure(limits string) (err error) {
	var hash, otherHash string
	if w.key, hash, err = policy.NewKey(); err != nil {
		return err
	}
	if w.otherKey, otherHash, err = policy.NewKey(); err != nil {
		return err
	}
	w.env = append(w.keys.Env(),
		"CALLER_KEY="+hash, "OTHER_KEY="+otherHash,
		"BOT="+canaries[0], "SIGNING="+canaries[1], "TOKEN="+canaries[2], "CALLBACK=whsec_"+canaries[3],
	)
	var people []string
	for _, p := range w.people {
		people = append(people, fmt.Sprintf(`{name: %s, slack: %s, key_sha256: %s}`, p.name, p.slack, p.hash))
	}
	return os.WriteFile(w.config, fmt.Appendf([]byte(harness.KeysConfig), `
server: {listen: "127.0.0.1:0", public_url: "http://127.0.0.1:1", drain: 20s}
slack: {bot_token: env:BOT, signing_secrets: [env:SIGNING], api_url: "%s", team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: %s}
people: [%s]
groups: [{name: security, members: [bo, chen, dev]}]
callers:
  - name: bot
    key_sha256: env:CALLER_KEY
    owners: [ana]
    limits: %s
    upstreams: [billing, repeatable, large]
    callbacks:
      verification: waived
      secret: env:CALLBACK
      origins: [{origin: "%s", concurrency: 32, timeout: 5s, schedule: [0s, 200ms, 500ms, 1s, 1s, 1s, 1s, 1s, 2s, 2s, 2s, 2s, 2s, 5s, 5s, 5s, 10s, 10s, 10s, 10s]}]
  - {name: other, key_sha256: env:OTHER_KEY, owners: [ana], upstreams: [billing]}
upstreams:
  - {name: billing, base_url: "%s/billing", timeout: 10s, credentials: {header: Authorization, value: env:TOKEN}}
  - {name: large, base_url: "%s/large", max_response: 8MiB, credentials: {header: Authorization, value: env:TOKEN}}
  - {name: repeatable, base_url: "%s/repeatable", timeout: 10s, idempotent: true, credentials: {header: X-Printed, value: "exec:/bin/echo printed"}}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
rules:%s
  - {name: allowed, match: {methods: [GET]}, action: allow}
  - {name: large, match: {upstream: large}, action: allow}
  - {name: refused, match: {methods: [PATCH]}, action: deny, reason: never}
  - name: short
    match: {methods: [PUT]}
    expires_in: 2s
    stages: [{name: one, need: [{from: [security], approvals: 1}]}]
  - name: two
    match: {methods: [POST]}
    stages: [{name: two, need: [{from: [security], approvals: 2}]}]
  - name: recovered
    match: {methods: [DELETE], path: "`+recoveredPath+`{id}"}
    expires_in: `+recoveredExpiry.String()+`
    stages: [{name: one, need: [{from: [security], approvals: 1}]}]
  - name: one
    match: {methods: [DELETE]}
    stages: [{name: one, need: [{from: [security], approvals: 1}]}]
%s`, w.slack.APIURL(), approvalsChannel, strings.Join(people, ", "), limits, w.receiver, w.upstream, w.large, w.upstream, w.budgetRules()+w.grantRules()+w.batchRules()+w.previewRules(), w.runsSection()), 0o600)
}

// connect gives the callers, the approvers and Slack the addresses of the replicas.
func (w *peers) connect(replicas []*replica) {
	w.replicas = replicas
	w.slack.SetInteractionsURL("http://" + replicas[0].Addr + "/slack/interactions")
}
