package screens

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/dbtest"
	versions "countersign/db/history"
	"countersign/internal/egress/egresstest"
	"countersign/internal/slack/webapi"
	"countersign/jobs/notify"
	"countersign/slack/emulator"
	"countersign/test/auditcheck"
)

// teamCount is how many histories are played at once. It shares no factor with the number of endings.
const teamCount = 15

// operator resolves outcomes, may break the glass, and reads every ticket in the console.
const operator = "olga"

// successors replace a team's approvers when its history has ended.
var successors = []string{"lee", "max", "noa", "pia"}

// world is a running service with everything that it talks to.
type world struct {
	outside
	url   string
	slack *emulator.Server
	pool  *pgxpool.Pool
	teams []*team
	// hangup reloads the main process.
	hangup chan os.Signal
	// database and keys are shared by its processes.
	database string
	keys     service.AuditKeys
	// log, if set, gets the lines of all processes.
	log slog.Handler
	// keyDir has the generated audit keys.
	keyDir string

	operatorsDialog sync.Mutex
	// rollout is held while two processes have different configurations.
	rollout sync.RWMutex

	// mu guards the configuration file, the teams' rules and steps.
	mu      sync.Mutex
	path    string
	base    string
	reloads atomic.Int64
	steps   map[string]int
}

// team is a caller with its own rule, people and channels. It plays one history at a time.
type team struct {
	// suffix ends each of its names.
	suffix string
	// groups and rule are its part of the configuration.
	groups, rule string
	// listed are those of its staff whom the configuration lists for now.
	listed []string
	// moves counts the changes of its upstream's address.
	moves int
	// delegate is set while the manager of its first department is away.
	delegate string
	// delegates are its entries of that key, and away is a field of the listed staff.
	delegates, away string
}

func (x *team) upstream() string { return "ledger" + x.suffix }
func (x *team) caller() string   { return "bot" + x.suffix }
func (x *team) owner() string    { return "ana" + x.suffix }

// approvers returns the people whom a stage asks from the start.
func (x *team) approvers(stage int) (out []string) {
	for _, name := range [][]string{{"bo", "chen", "dev", "eli"}, {"fay", "gus", "hal", "ivy"}}[stage] {
		out = append(out, name+x.suffix)
	}
	return out
}

// crew returns the members of its enrolling user group. They are not listed at first.
func (x *team) crew() []string {
	return []string{"una" + x.suffix, "vic" + x.suffix, "wes" + x.suffix, "yan" + x.suffix}
}

// colleague is a requester who is not listed at first.
func (x *team) colleague() string { return "sam" + x.suffix }

// manager returns the manager of one of the two departments that the colleague can be in.
func (x *team) manager(department int) string { return x.approvers(0)[department] }

func (x *team) department(n int) string { return fmt.Sprintf("S0DEPT%d%s", n, x.suffix) }
func (x *team) crewID() string          { return "S0CREW" + x.suffix }
func (x *team) staff() []string         { return append(x.crew(), x.colleague()) }

// deputy returns the person whom a stage's escalation adds.
func (x *team) deputy(stage int) string { return []string{"jo", "kim"}[stage] + x.suffix }

func (x *team) people() []string {
	return append(append(x.approvers(0), x.approvers(1)...), x.owner(), x.deputy(0), x.deputy(1))
}

func (x *team) channel(stage int) string { return fmt.Sprintf("C0STAGE%d%s", stage+1, x.suffix) }

func slackID(person string) string { return "U0" + strings.ToUpper(person) }

func keyOf(name string) string {
	prefix := "csp_"
	if strings.HasPrefix(name, "bot") {
		prefix = "csk_"
	}
	return prefix + name + strings.Repeat("x", 43-len(name))
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{steps: map[string]int{}}
	for i := range teamCount {
		w.teams = append(w.teams, &team{suffix: fmt.Sprintf("%02d", i)})
	}
	w.run(t, w.workspace(), func() {
		w.base = w.fixedConfiguration(egresstest.Refusing(t))
		w.write(t, w.path)
	})
	return w
}

// run starts the service and everything that it talks to. configure writes the configuration.
func (w *world) run(t *testing.T, workspace emulator.Workspace, configure func()) {
	t.Helper()
	w.path = filepath.Join(t.TempDir(), "countersign.yaml")
	listener, err := service.Listen(t.Context(), "127.0.0.1:0", "")
	require.NoError(t, err)
	w.url = "http://" + listener.Addr().String()
	w.start(t)
	w.slack = emulator.New(emulator.Config{
		Workspace: workspace, Scopes: slices.Concat(emulator.DefaultScopes(), webapi.HistoryScopes(), []string{"usergroups:read", "users:read.email"}),
		EventsURL: w.url + "/slack/events", CommandsURL: w.url + "/slack/commands",
		InteractionsURL: w.url + "/slack/interactions", Client: apiClient,
		AckTimeout: time.Minute, // the service stretches its own budget in tests, and the histories keep the processors busy
	})
	slack := httptest.NewServer(w.slack)
	t.Cleanup(slack.Close)
	t.Cleanup(w.slack.Close)
	w.slack.SetBaseURL(slack.URL)
	configure()

	w.database = dbtest.Database(t)
	w.pool = dbtest.PoolOf(t, w.database)
	source := sourceOf(w.path)
	config, err := source.Load()
	require.NoError(t, err)
	w.keyDir = t.TempDir()
	w.keys, err = service.LoadAuditKeys(t.Context(), config, w.keyDir)
	require.NoError(t, err)
	auditcheck.Log{DatabaseURL: w.database, Key: w.keys.LogKey.Text, Box: dbtest.Box(t)}.AtEnd(t)
	t.Cleanup(w.serve(t, w.path, listener, true))
}

func sourceOf(path string) service.ConfigSource {
	return service.ConfigSource{Path: path, Getenv: func(name string) string { return secrets[name] }}
}

// serve starts a process. The main one has the workers, and its reloads are counted.
func (w *world) serve(t *testing.T, path string, listener net.Listener, main bool) (stop func()) {
	t.Helper()
	source := sourceOf(path)
	config, err := source.Load()
	require.NoError(t, err)
	settings := service.Config{
		Policy: config, Loaded: config, Source: source,
		DatabaseURL: w.database, Box: dbtest.Box(t), AuditKeys: w.keys, Listener: listener, Workers: main, DemoLogin: true,
		SlackHTTP: service.SlackHTTPClient(config.Slack), TuneSender: hurry, Getenv: source.Getenv, MostConnections: dbtest.ServiceConnections,
		Now: now, Log: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError})),
	}
	if w.log != nil {
		settings.Log = slog.New(w.log)
	}
	if main {
		w.hangup = make(chan os.Signal, 1)
		settings.Hangup = w.hangup
		settings.Reloaded = func(versions.Summary) { w.reloads.Add(1) }
	}
	s, err := service.New(t.Context(), settings)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, s.Run(ctx)) })
	return func() {
		apiClient.CloseIdleConnections() // a server that drains waits for connections that were never used
		cancel()
		running.Wait()
	}
}

func now() time.Time { return time.Now() } //nolint:forbidigo // deadlines follow the database's clock

// hurry removes the waits that spare a real Slack.
func hurry(c *notify.SenderConfig) {
	c.Limits.Off = true
	c.Settle, c.Poll, c.Pause, c.LongestPause = 100*time.Millisecond, 100*time.Millisecond, 50*time.Millisecond, 200*time.Millisecond
}

func (w *world) people() []string {
	people := append([]string{operator}, successors...)
	for _, x := range w.teams {
		people = append(people, x.people()...)
	}
	return people
}

func (w *world) workspace() (out emulator.Workspace) {
	members := []string{"U0BOT"}
	people := w.people()
	for _, x := range w.teams {
		people = append(people, x.staff()...)
		for _, id := range []string{x.crewID(), x.department(0), x.department(1)} {
			out.UserGroups = append(out.UserGroups, emulator.UserGroup{ID: id, Handle: strings.ToLower(id)})
		}
	}
	for _, name := range people {
		out.Users = append(out.Users, account(name))
		members = append(members, slackID(name))
	}
	for _, x := range w.teams {
		for stage := range 2 {
			out.Channels = append(out.Channels, emulator.Channel{ID: x.channel(stage), Name: strings.ToLower(x.channel(stage)), Members: members})
		}
	}
	return out
}

func account(name string) emulator.User {
	return emulator.User{ID: slackID(name), Name: name, RealName: name, Email: name + "@example.com"}
}

// entry returns a person's line under people.
func entry(name string) string {
	return fmt.Sprintf("  - {name: %s, slack: %s, email: %[1]s@example.com, key_sha256: \"%[3]x\"}\n", name, slackID(name), sha256.Sum256([]byte(keyOf(name))))
}

var secrets = map[string]string{
	"BOT_TOKEN": "xoxb-emulator", "APP_TOKEN": "xapp-emulator", "SIGNING_SECRET": "emulator-signing-secret", "KEYSET": dbtest.Keyset,
	"CALLBACK_SECRET": "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=",
}

const breaker = ", breaker: {failures: 1, within: 1m, for: 10m}"

// fixedConfiguration returns the sections that no history changes. refusing is an address that refuses connections.
func (w *world) fixedConfiguration(refusing string) string {
	text := fmt.Sprintf(`server: {public_url: %q}
slack: {bot_token: env:BOT_TOKEN, signing_secrets: [env:SIGNING_SECRET], api_url: %q, team_ids: [T0EMULATOR], app_id: A0EMULATOR}
encryption: {keyset: env:KEYSET}
smtp: {address: %q, from: gate@example.com}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
operators: [%s]
upstreams:
  - {name: billing, base_url: %q, mcp: true}
  - {name: offline, base_url: "http://%s", mcp: true}
  - {name: limited, base_url: %[5]q, retry_on: [429]}
  - {name: paced, base_url: %[5]q, rate: 1/h}
  - {name: fragile, base_url: %[5]q`+breaker+`}
  - {name: sealed, base_url: %[5]q, credentials: {header: Authorization, value: "exec:/usr/bin/false"}}
people:
`, w.url, w.slack.APIURL(), w.smtp, operator, w.upstream, refusing)
	for _, name := range w.people() {
		text += entry(name)
	}
	text += "callers:\n"
	for _, x := range w.teams {
		text += fmt.Sprintf("  - {name: %s, key_sha256: \"%x\", owners: [%s], requesters: slack, upstreams: [%s, billing, offline, limited, paced, fragile, sealed], ",
			x.caller(), sha256.Sum256([]byte(keyOf(x.caller()))), x.owner(), x.upstream())
		text += fmt.Sprintf("callbacks: {verification: waived, origins: [%q], secret: env:CALLBACK_SECRET}}\n", w.receiver)
	}
	return text
}

// write replaces a configuration file in one step.
func (w *world) write(t *testing.T, path string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	groups, rules := "groups:\n  - {name: oncall, members: ["+operator+"]}\n", "rules:\n  - {name: reads, match: {methods: [GET]}, action: allow}\n"
	for _, x := range w.teams {
		groups += fmt.Sprintf("  - {name: crew%s, slack_usergroup: %s, enroll: true}\n", x.suffix, x.crewID())
		for n := range 2 {
			groups += fmt.Sprintf("  - {name: department%d%s, slack_usergroup: %s, manager: %s}\n", n, x.suffix, x.department(n), x.manager(n))
		}
		groups, rules = groups+x.groups, rules+x.rule
	}
	base := w.base
	for _, x := range w.teams {
		if x.delegate != "" {
			manager := "{name: " + x.manager(0) + ", "
			base = strings.Replace(base, manager, manager+"away: {until: "+now().AddDate(0, 0, 7).Format(time.DateOnly)+", delegate: "+x.delegate+"}, ", 1)
		}
		rules += fmt.Sprintf("---\nupstreams: [{name: %s, base_url: %q, mcp: true}]\n", x.upstream(), w.origin(x.moves)+basePath)
		for _, name := range x.listed {
			rules += "---\npeople:\n" + strings.Replace(entry(name), "{", "{"+x.away, 1)
		}
		if x.delegates != "" {
			rules += "---\ndelegates: " + x.delegates + "\n"
		}
	}
	require.NoError(t, os.WriteFile(path+".new", []byte(base+groups+rules), 0o600))
	require.NoError(t, os.Rename(path+".new", path))
}

// reconfigure changes a team's groups and rule, and waits until the service uses them.
func (w *world) reconfigure(t *testing.T, x *team, groups, rule string) {
	t.Helper()
	w.rollout.RLock()
	defer w.rollout.RUnlock()
	w.mu.Lock()
	x.groups, x.rule = groups, rule
	w.mu.Unlock()
	w.write(t, w.path)
	w.reload(t)
}

// reload waits until the main process has read its file.
func (w *world) reload(t *testing.T) {
	t.Helper()
	seen := w.reloads.Load()
	dbtest.Eventually(t, "the configuration is reloaded", func() bool {
		done := w.reloads.Load() >= seen+2 // the first may have read the file before the change
		if !done {
			select {
			case w.hangup <- syscall.SIGHUP:
			default: // a reload is already due
			}
		}
		return done
	})
}

// list sets the staff whom the configuration lists from its next reload on.
func (w *world) list(x *team, people []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	x.listed = people
}

// move gives a team's upstream another address from the next reload on.
func (w *world) move(x *team) {
	w.mu.Lock()
	defer w.mu.Unlock()
	x.moves++
}

// setMembers changes a user group in Slack.
func (w *world) setMembers(group string, people ...string) {
	w.slack.UpdateUserGroup(group, func(g *emulator.UserGroup) {
		g.Members = nil
		for _, name := range people {
			g.Members = append(g.Members, slackID(name))
		}
	})
}

// count records that a kind of step was played.
func (w *world) count(step string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.steps[step]++
}
