package actions_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/api/console"
	"countersign/api/slack"
	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
	"countersign/policy"
	"countersign/slack/emulator"
)

var people = []string{"ana", "bo", "chen", "dev", "fay", "olga"}

// configuration lacks the caller's key, the upstream's address and the people.
const configuration = `
slack: {bot_token: env:SECRET, signing_secrets: [env:SECRET], team_ids: [T0EMULATOR], app_id: A0EMULATOR}
pagerduty: {token: env:SECRET}
operators: [ana, olga]
auditors: [fay]
groups: [{name: security, pagerduty: {schedule: P1}}]
rules:
  - name: refund
    match: {upstream: billing}
    redact: [body.card.number]
    grants: {max_duration: 1h, max_calls: 5, same: [path]}
    stages: [{name: peer, need: [{from: [security], approvals: 2}], notify: {channel: C01BILLING}}]
    break_glass: {from: [olga], announce: C02GENERAL}
callers: [{name: payroll, key_sha256: %x, owners: [ana], upstreams: [billing]}]
upstreams: [{name: billing, base_url: %q}]
people:
`

const signingSecret = "emulator-signing-secret"

func now() time.Time { return time.Now() } //nolint:forbidigo // the database uses the real clock

// keyOf returns the API key of a person, or of the caller payroll.
func keyOf(name string) string {
	if name == "payroll" {
		return "csk_" + strings.Repeat("0", 43)
	}
	return "csp_" + name + strings.Repeat("0", 43-len(name))
}

func person(name string) approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "test"}
}

// installation is the API, the console and the Slack handler on one store.
type installation struct {
	t       *testing.T
	url     string
	process string
	store   *db.Store
	slack   *emulator.Server
	client  *webapi.Client
	// config is the cached configuration. fresh is the result of asking PagerDuty, or nil if that fails.
	config, fresh atomic.Pointer[policy.Config]
}

func install(t *testing.T) *installation {
	t.Helper()
	workspace := emulator.Demo()
	workspace.Users = append(workspace.Users, emulator.User{ID: "U02OLGA", Name: "olga"}, emulator.User{ID: "U02FAY", Name: "fay"})
	workspace.Channels[0].Members = append(workspace.Channels[0].Members, "U02OLGA", "U02FAY")
	in := &installation{t: t, process: execution.NewProcessID(), store: dbtest.Store(t, dbtest.Pool(t), &dbtest.Outbox{}), slack: emulator.New(emulator.Config{Workspace: workspace})}
	in.configure("https://billing.internal/v1")

	slackServer := httptest.NewServer(in.slack)
	t.Cleanup(slackServer.Close)
	t.Cleanup(in.slack.Close)
	in.slack.SetBaseURL(slackServer.URL)
	var err error
	in.client, err = webapi.New(webapi.Config{Token: "xoxb-emulator", APIURL: in.slack.APIURL(), HTTP: slackServer.Client(), Timeout: time.Minute})
	require.NoError(t, err)
	verifier, err := inbound.NewVerifier(inbound.VerifierConfig{SigningSecrets: []wire.Secret{signingSecret}, Now: now})
	require.NoError(t, err)

	server := httptest.NewUnstartedServer(nil)
	in.url = "http://" + server.Listener.Addr().String()
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	checkCall := func(string, string, []approvals.Header) error { return nil }
	askPagerDuty := func(context.Context, approvals.Ticket, string) (*policy.Config, error) {
		if config := in.fresh.Load(); config != nil {
			return config, nil
		}
		return nil, errors.New("status 500")
	}
	desk, err := slack.New(slack.Config{
		Store: in.store, Policy: in.config.Load, OnCall: askPagerDuty, Now: now, Logger: log, Verifier: verifier, Client: in.client, Budget: time.Minute,
		Fresh: func(context.Context, slack.FreshNeed) (*policy.Config, error) { return in.config.Load(), nil },
	})
	require.NoError(t, err)
	pages, err := console.New(console.Config{
		Store: in.store, Policy: in.config.Load, OnCall: askPagerDuty, Now: now, Logger: log, CheckCall: checkCall, PublicURL: in.url, Choice: true,
	})
	require.NoError(t, err)
	rest, err := api.New(api.Config{
		Store: in.store, Policy: in.config.Load, OnCall: askPagerDuty, Now: now, Logger: log, CheckCall: checkCall, Slack: desk, Console: pages,
		CheckCallbackURL: func(raw string) (string, error) { return raw, nil },
	})
	require.NoError(t, err)
	server.Config.Handler = rest.Handler()
	server.Start()
	t.Cleanup(server.Close)
	in.slack.SetInteractionsURL(in.url + slack.PathInteractions)
	return in
}

func (in *installation) configure(baseURL string) {
	text := fmt.Sprintf(configuration, sha256.Sum256([]byte(keyOf("payroll"))), baseURL)
	for _, name := range people {
		text += fmt.Sprintf("  - {name: %s, slack: U02%s, email: %[1]s@example.com, key_sha256: %[3]x}\n", name, strings.ToUpper(name), sha256.Sum256([]byte(keyOf(name))))
	}
	config, err := policy.Parse("test.yaml", []byte(text), func(string) string { return signingSecret })
	require.NoError(in.t, err)
	require.NoError(in.t, in.store.ReportProcess(in.t.Context(), execution.Process{ID: in.process, Host: "test", Config: config.Digest})) // enables Store.Moved
	in.config.Store(config)
	onCall("ana", "bo", "chen", "dev")(in)
	in.config.Store(in.fresh.Load())
}

// onCall changes PagerDuty's schedule, but not the cached copy.
func onCall(names ...string) func(*installation) {
	return func(in *installation) {
		facts := policy.Facts{Users: map[string]policy.SlackUser{}}
		for _, name := range people {
			id := "U02" + strings.ToUpper(name)
			facts.Users[id] = policy.SlackUser{ID: id, TeamID: "T0EMULATOR"}
		}
		schedule := policy.SlackGroup{ID: "pagerduty:P1"}
		for _, name := range names {
			schedule.Members = append(schedule.Members, name+"@example.com")
		}
		facts.Groups = map[string]policy.SlackGroup{schedule.ID: schedule}
		in.fresh.Store(in.config.Load().With(facts))
	}
}

func failPagerDuty(in *installation) { in.fresh.Store(nil) }

func moveUpstream(in *installation) { in.configure("https://elsewhere.internal/v1") }

// submit opens a ticket. Each has its own path, so that no standing approval covers another one.
func (in *installation) submit(body string) string {
	id, config := approvals.TicketID(uuid.Must(uuid.NewV7())), in.config.Load()
	call := approvals.Call{Upstream: "billing", Method: http.MethodPost, Path: "/refunds/" + id}
	// Plan without the body: the policy denies a call that cannot be redacted, but an earlier release accepted it.
	caller, _ := config.Caller("payroll")
	plan := config.Plan(caller, "", call, now())
	if body != "" {
		call.Body, call.Headers = []byte(body), []approvals.Header{{Name: "Content-Type", Value: "application/json"}}
	}
	_, err := in.store.Submit(in.t.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{ID: id, Caller: "payroll", Call: call},
		Plan:       plan, Directory: config.Directory().At(now()),
		Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
	})
	require.NoError(in.t, err)
	return id
}

func (in *installation) ticket(id string) approvals.Ticket {
	t, err := in.store.Ticket(in.t.Context(), tickets.Ref{ID: id})
	require.NoError(in.t, err)
	return t
}

func (in *installation) events(id string) []approvals.Event {
	events, err := in.store.Events(in.t.Context(), tickets.Ref{ID: id}, 0, 100)
	require.NoError(in.t, err)
	return events
}

// advance applies a step of the domain to a ticket.
func (in *installation) advance(id string, step func(approvals.Ticket, approvals.Directory, time.Time) (approvals.Transition, error)) {
	_, err := in.store.Advance(in.t.Context(), tickets.Ref{ID: id}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return step(t, in.config.Load().Directory(), now)
	})
	require.NoError(in.t, err)
}

func (in *installation) approve(id string, grant *approvals.GrantTerms, names ...string) {
	for _, name := range names {
		in.advance(id, func(t approvals.Ticket, dir approvals.Directory, now time.Time) (approvals.Transition, error) {
			return t.Decide(person(name), approvals.Decision{Person: name, Verdict: approvals.Approve, Digest: t.Digest, Grant: grant}, dir, now)
		})
	}
}

func approvedBy(names ...string) func(*installation, string) {
	return func(in *installation, id string) { in.approve(id, nil, names...) }
}

func (in *installation) grant(id string) {
	in.approve(id, &approvals.GrantTerms{Duration: time.Hour, Calls: 5}, "bo", "chen")
}

func viewedBy(name string) func(*installation, string) {
	return func(in *installation, id string) {
		in.advance(id, func(t approvals.Ticket, dir approvals.Directory, now time.Time) (approvals.Transition, error) {
			return t.View(person(name), approvals.Viewing{Person: name, Digest: t.Digest}, dir, now)
		})
	}
}

func (in *installation) ask(id string) {
	in.advance(id, func(t approvals.Ticket, dir approvals.Directory, now time.Time) (approvals.Transition, error) {
		return t.Ask(person("chen"), approvals.Question{Person: "chen", Text: "Why?"}, dir, now)
	})
}

func (in *installation) cancel(id string) {
	in.advance(id, func(t approvals.Ticket, _ approvals.Directory, now time.Time) (approvals.Transition, error) {
		return t.Cancel(person("ana"), "", now)
	})
}

// loseOutcome approves a ticket, and lets its worker die after the send intent.
func (in *installation) loseOutcome(id string) {
	in.approve(id, nil, "bo", "chen")
	in.advance(id, func(t approvals.Ticket, dir approvals.Directory, now time.Time) (approvals.Transition, error) {
		return t.Claim("w1", dir, t.Plan, now)
	})
	in.advance(id, func(t approvals.Ticket, dir approvals.Directory, now time.Time) (approvals.Transition, error) {
		return t.BeginExecution(t.Epoch, "w1", t.Digest, dir, t.Plan, now)
	})
	in.advance(id, func(t approvals.Ticket, _ approvals.Directory, now time.Time) (approvals.Transition, error) {
		return t.Abandon(t.Epoch, now)
	})
}
