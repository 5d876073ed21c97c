package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"countersign/audit"
	"countersign/envelope"
	"countersign/policy"
	"countersign/slack/emulator"
)

// world is what Countersign works with: an upstream, a receiver of callbacks, a Slack, callers and
// people. It keeps ledgers of its own, which no fault touches.
type world struct {
	// upgrading is set when an older release must load the configuration.
	upgrading bool

	ledger
	upstream, receiver string
	slack              *emulator.Server
	config             string
	env                []string
	key                string // the caller's
	calm               string // that of another, who asks for little
	people             []person
	replicas           []*replica
	// broken receivers answer nothing good.
	broken atomic.Bool
	// keys are those of the audit log.
	keyset, eventKey, checkpointKey string
}

// person decides over the API, with a key of their own, and some in Slack.
type person struct{ name, slack, key, hash string }

const (
	approvalsChannel = "C01BILLING"
	signingSecret    = "canary-signing-secret"
)

// canaries are secrets that must turn up nowhere.
var canaries = []string{"xoxb-canary-bot", signingSecret, "canary-upstream-token", base64.StdEncoding.EncodeToString([]byte(strings.Repeat("canary", 6)))}

func newWorld(ctx context.Context, dir string, upgrading bool) (*world, error) {
	w := &world{slack: emulator.New(emulator.Config{
		Workspace: emulator.Demo(), BotToken: emulator.Secret(canaries[0]), SigningSecret: emulator.Secret(signingSecret),
	})}
	var err error
	if w.ledger, err = newLedger(dir); err != nil {
		return nil, err
	}
	if w.keyset, err = envelope.NewKeyset(); err != nil {
		return nil, err
	}
	if w.eventKey, _, err = audit.NewKey("crash/events"); err != nil {
		return nil, err
	}
	if w.checkpointKey, _, err = audit.NewKey("crash"); err != nil {
		return nil, err
	}
	if _, err := w.slack.Start(ctx, "127.0.0.1:0"); err != nil {
		return nil, err
	}
	if w.upstream, err = serve(ctx, w.serveUpstream); err != nil {
		return nil, err
	}
	if w.receiver, err = serve(ctx, w.serveReceiver); err != nil {
		return nil, err
	}
	for _, id := range []string{"U02BO", "U02CHEN", "U02DEV", "U02ANA"} {
		key, hash, err := policy.NewPersonKey()
		if err != nil {
			return nil, err
		}
		w.people = append(w.people, person{name: strings.ToLower(id[3:]), slack: id, key: key, hash: hash})
	}
	w.config, w.upgrading = filepath.Join(dir, "countersign.yaml"), upgrading
	return w, w.configure("{waiting: 20000, open: 1000000}")
}

func serve(ctx context.Context, h http.HandlerFunc) (string, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	srv := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(l) }() // ends with the process
	return "http://" + l.Addr().String(), nil
}

// configure writes what the replicas are started with, and has new keys made for the callers. limits are those of
// the first of them.
func (w *world) configure(limits string) (err error) {
	var hash, calm string
	if w.key, hash, err = policy.NewKey(); err != nil {
		return err
	}
	if w.calm, calm, err = policy.NewKey(); err != nil {
		return err
	}
	w.env = []string{
		"KEYSET=" + w.keyset, "EVENT_KEY=" + w.eventKey, "CHECKPOINT_KEY=" + w.checkpointKey, "CALLER_KEY=" + hash, "CALM_KEY=" + calm,
		"BOT=" + canaries[0], "SIGNING=" + canaries[1], "TOKEN=" + canaries[2], "CALLBACK=whsec_" + canaries[3],
	}
	var people []string
	for _, p := range w.people {
		people = append(people, fmt.Sprintf(`{name: %s, slack: %s, key_sha256: %s}`, p.name, p.slack, p.hash))
	}
	return os.WriteFile(w.config, fmt.Appendf(nil, `
server: {listen: "127.0.0.1:0", public_url: "http://127.0.0.1:1", drain: 20s}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
slack: {bot_token: env:BOT, signing_secrets: [env:SIGNING], api_url: "%s", team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: %s}
people: [%s]
groups: [{name: security, members: [bo, chen, dev]}]
callers:
  - name: bot
    key_sha256: env:CALLER_KEY
    owners: [ana]
    limits: %s
    upstreams: [billing, repeatable]
    callbacks:
      verification: waived
      secret: env:CALLBACK
      origins: [{origin: "%s", concurrency: 32, timeout: 5s, schedule: [0s, 200ms, 500ms, 1s, 1s, 1s, 1s, 1s, 2s, 2s, 2s, 2s, 2s, 5s, 5s, 5s, 10s, 10s, 10s, 10s]}]
  - {name: calm, key_sha256: env:CALM_KEY, owners: [ana], upstreams: [billing]}
upstreams:
  - {name: billing, base_url: "%s/billing", timeout: 10s, credentials: {header: Authorization, value: env:TOKEN}}
  - {name: repeatable, base_url: "%s/repeatable", timeout: 10s, idempotent: true, credentials: {header: X-Printed, value: "exec:/bin/echo printed"}}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
rules:%s
  - {name: outright, match: {methods: [GET]}, action: allow}
  - {name: refused, match: {methods: [PATCH]}, action: deny, reason: never}
  - name: short
    match: {methods: [PUT]}
    expires_in: 2s
    stages: [{name: one, need: [{from: [security], approvals: 1}]}]
  - name: two
    match: {methods: [POST]}
    stages: [{name: two, need: [{from: [security], approvals: 2}]}]
  - name: one
    match: {methods: [DELETE]}
    stages: [{name: one, need: [{from: [security], approvals: 1}]}]
`, w.slack.APIURL(), approvalsChannel, strings.Join(people, ", "), limits, w.receiver, w.upstream, w.upstream, w.budgetRules()+w.grantRules()+w.batchRules()), 0o600)
}

// knows tells callers, people and Slack where the replicas are.
func (w *world) knows(replicas []*replica) {
	w.replicas = replicas
	w.slack.SetInteractionsURL("http://" + replicas[0].Addr + "/slack/interactions")
}
