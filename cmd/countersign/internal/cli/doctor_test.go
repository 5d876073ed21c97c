package cli

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/doctor"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/invariants"
	"countersign/internal/envelope"
	"countersign/slack/emulator"
)

// clinic is a configuration with a Slack to examine.
type clinic struct {
	emu  *emulator.Server
	url  string // of the emulator
	env  map[string]string
	text string
}

const doctorConfig = `
server: {listen: "127.0.0.1:1", public_url: "%URL%"}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY, publish: {url: "https://witness.example.com"}}
slack:
  bot_token: env:SLACK_BOT_TOKEN
  signing_secrets: [env:SLACK_SIGNING_SECRET]
  api_url: "%URL%/api/"
  team_ids: [T0EMULATOR]
  app_id: A0EMULATOR
  channel: "#billing-approvals"
callers:
  - {name: bot, key_sha256: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08, owners: [ana], upstreams: [billing]}
people:
  - {name: ana, slack: U02ANA, key_sha256: 2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b}
  - {name: bo, slack: U02BO}
  - {name: chen, slack: U02CHEN}
groups:
  - {name: security, slack_usergroup: S0SECURITY}
operators: [ana]
upstreams:
  - {name: billing, base_url: "http://127.0.0.1:9/v1"}
rules:
  - name: refund
    match: {upstream: billing}
    stages: [{name: peer, need: [{from: [security], approvals: 2}], notify: {channel: C03SECURITY}}]
`

func newClinic(t *testing.T) *clinic {
	t.Helper()
	c := &clinic{emu: emulator.New(emulator.Config{Workspace: emulator.Demo(), BotToken: "xoxb-test"}), env: servingEnv(""), text: doctorConfig}
	mux := http.NewServeMux()
	mux.Handle("/", c.emu)
	mux.HandleFunc("POST /slack/events", func(w http.ResponseWriter, r *http.Request) { // stands in for the service
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	})
	workspace := httptest.NewServer(mux)
	t.Cleanup(workspace.Close)
	t.Cleanup(c.emu.Close)
	c.url = workspace.URL
	delete(c.env, "DATABASE_URL")
	return c
}

// replace changes the configuration.
func (c *clinic) replace(t *testing.T, before, after string) {
	t.Helper()
	require.Contains(t, c.text, before)
	c.text = strings.ReplaceAll(c.text, before, after)
}

// examine runs the doctor and returns what was found.
func (c *clinic) examine(t *testing.T, args ...string) (findings []doctor.Finding, r *running) {
	t.Helper()
	file := write(t, "countersign.yaml", strings.ReplaceAll(c.text, "%URL%", c.url))
	r = command(t, c.env, append([]string{"doctor", "--json", "--config", file}, args...)...)
	for line := range strings.Lines(r.stdout.String()) {
		var f doctor.Finding
		require.NoError(t, json.Unmarshal([]byte(line), &f), line)
		findings = append(findings, f)
	}
	return findings, r
}

// requireFound asserts that exactly one finding beyond those that are ok says this, of that
// level, and what to do about it.
func requireFound(t *testing.T, findings []doctor.Finding, level doctor.Level, words ...string) {
	t.Helper()
	var found []doctor.Finding
	for _, f := range findings {
		all := true
		for _, w := range words {
			all = all && strings.Contains(f.What+"; "+f.Do, w)
		}
		if all {
			found = append(found, f)
		}
	}
	require.Len(t, found, 1, "findings with %q among %+v", words, findings)
	require.Equal(t, level, found[0].Level, found[0].What)
	require.Equal(t, level != doctor.LevelOK, found[0].Do != "", "it says what to do: %+v", found[0])
}

func levels(findings []doctor.Finding) map[doctor.Level]int {
	out := map[doctor.Level]int{}
	for _, f := range findings {
		out[f.Level]++
	}
	return out
}

func TestE2ETheDoctorFindsKeysThatDoNotFit(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	store := dbtest.Store(t, dbtest.PoolOf(t, url), &dbtest.Outbox{})
	require.NoError(t, store.CheckKeys(t.Context()), "the first start of a service")
	other, err := envelope.NewKeyset()
	require.NoError(t, err)
	for what, keyset := range map[string]string{"not the one that this database was encrypted with": other, "no usable keys": "hunter2"} {
		c := newClinic(t)
		c.env["DATABASE_URL"], c.env["KEYSET"], c.env["EVENT_KEY"], c.env["CHECKPOINT_KEY"] = url, keyset, dbtest.EventKey, dbtest.CheckpointKey
		findings, r := c.examine(t, "--only", "database")
		require.NotEqual(t, 0, r.code, what)
		requireFound(t, findings, doctor.LevelFail, what)
		require.NotContains(t, r.stdout.String(), "hunter2")
	}
}

func TestE2EDoctorPassesAHealthyInstallation(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.env["DATABASE_URL"] = dbtest.Database(t)
	c.replace(t, `url: "https://witness.example.com"`, "file: "+write(t, "checkpoints.txt", ""))
	login, err := pgx.ParseConfig(c.env["DATABASE_URL"])
	require.NoError(t, err)
	migrated := command(t, c.env, "migrate", "--login", login.User) // keeps other installations out
	require.Equal(t, 0, migrated.code, migrated.stderr)
	findings, r := c.examine(t)
	require.Equal(t, 0, r.code, r.stderr)
	require.Zero(t, levels(findings)[doctor.LevelFail])
	require.Equal(t, 5, levels(findings)[doctor.LevelWarn], "a local address, no standby, a login that owns everything, no worker and no click: %+v", findings)
	for _, words := range []string{
		"valid: rules 1", "the request URL responds", "reachable, Postgres", "encrypted, and the keyset matches", "has the privileges it needs", "the database's clock", "HTTP, with one signing secret",
		"workspace Acme (T0EMULATOR)", "all scopes", "without channels:history", "Slack's clock", "#billing-approvals (slack.channel) exists",
		"C03SECURITY (rule refund) exists", "3 people found", "group security (@security): 2 people in Slack, 2 of them in the configuration", "billing: 127.0.0.1 resolves",
	} {
		requireFound(t, findings, doctor.LevelOK, words)
	}
	requireFound(t, findings, doctor.LevelWarn, "owns the tables")
	require.Contains(t, r.stderr.String(), "checking people: 0 of 3", "progress")
	require.Empty(t, c.emu.Messages("C03SECURITY"), "nothing was posted")
}

func TestDoctorPrintsReadableLines(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.emu.UpdateChannel("C03SECURITY", func(ch *emulator.Channel) { ch.Archived = true })
	file := write(t, "countersign.yaml", strings.ReplaceAll(c.text, "%URL%", c.url))
	r := command(t, c.env, "doctor", "--config", file, "--only", "slack")
	require.Equal(t, exitFailed, r.code)
	require.Contains(t, r.stdout.String(), "fail  slack          C03SECURITY (rule refund) is archived; unarchive it, or use another channel\n")
	require.Contains(t, r.stderr.String(), "some checks failed: 1 failure, 1 warning")
	require.NotContains(t, r.stdout.String(), "upstreams")
	require.NotContains(t, r.stdout.String()+r.stderr.String(), "xoxb-test", "no secret")
}

func TestTheDoctorAsksIdentityProvidersForTheirKeys(t *testing.T) {
	t.Parallel()
	p, c := newProvider(t), newClinic(t)
	c.text += fmt.Sprintf("logins: [{issuer: %q, audience: countersign}, {issuer: \"%s/\", audience: countersign}]\n", p.url, p.url)
	findings, r := c.examine(t, "--only", "logins")
	require.Equal(t, exitFailed, r.code)
	requireFound(t, findings, doctor.LevelOK, p.url+" publishes its signing keys")
	requireFound(t, findings, doctor.LevelFail, p.url+"/: ", "its metadata names another issuer", "the tokens' iss claim")
}

func TestTheDoctorReadsTheConfigurationFirst(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	delete(c.env, "SLACK_BOT_TOKEN")
	findings, r := c.examine(t)
	require.Equal(t, exitFailed, r.code)
	require.Len(t, findings, 1, "one for each mistake, not for each line")
	requireFound(t, []doctor.Finding{{Level: findings[0].Level, What: findings[0].What, Do: "x"}}, doctor.LevelFail, "SLACK_BOT_TOKEN")
	c.text = "nonsense"
	_, r = c.examine(t)
	require.Equal(t, exitFailed, r.code)
	r = command(t, nil, "doctor")
	r.requireRefused(t, exitUsage, "--config")
	r = command(t, nil, "doctor", "--config", "x", "--only", "weather")
	r.requireRefused(t, exitUsage, "weather")
}

func TestDoctorReportsMissingSlackAndPublicURL(t *testing.T) {
	t.Parallel()
	file := settings{local: true}.file(t)
	r := command(t, servingEnv(""), "doctor", "--config", file)
	require.Contains(t, r.stdout.String(), "there is no slack section")
	require.Contains(t, r.stdout.String(), "links work on this machine only")
	require.Contains(t, r.stdout.String(), "DATABASE_URL is not set")
}

// Each is produced in the emulated workspace, or in the configuration, and found.
func TestE2ETheDoctorFindsWhatIsWrongInSlack(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		harm  func(t *testing.T, c *clinic)
		level doctor.Level
		words []string
	}{
		"token revoked":    {func(_ *testing.T, c *clinic) { c.emu.SetAuthError("token_revoked") }, doctor.LevelFail, []string{"token_revoked", "install the app again"}},
		"token of nothing": {func(_ *testing.T, c *clinic) { c.env["SLACK_BOT_TOKEN"] = "xoxb-other" }, doctor.LevelFail, []string{"invalid_auth", "Bot User OAuth Token"}},
		"no Slack there":   {func(_ *testing.T, c *clinic) { c.emu.SetOutage(true) }, doctor.LevelFail, []string{"auth.test"}},
		"another workspace": {configured("[T0EMULATOR]", "[T0OTHER]"), doctor.LevelFail, []string{
			"workspace Acme (T0EMULATOR), app user U0BOT, which is not in slack.team_ids", "add T0EMULATOR",
		}},
		"scope missing":  {func(_ *testing.T, c *clinic) { c.emu.SetScopes(without("im:write")) }, doctor.LevelFail, []string{"the scope im:write is missing", "manifest"}},
		"comfort scope":  {func(_ *testing.T, c *clinic) { c.emu.SetScopes(without("commands")) }, doctor.LevelWarn, []string{"the scope commands is missing; it is needed for /approvals"}},
		"groups unread":  {func(_ *testing.T, c *clinic) { c.emu.SetScopes(without("usergroups:read")) }, doctor.LevelFail, []string{"cannot list the user groups", "add the scope"}},
		"people unread":  {func(_ *testing.T, c *clinic) { c.emu.SetScopes(without("users:read")) }, doctor.LevelFail, []string{"bo (U02BO)", "missing_scope"}},
		"clock off":      {func(_ *testing.T, c *clinic) { c.emu.Advance(45 * time.Second) }, doctor.LevelWarn, []string{"Slack's clock", "NTP"}},
		"clock far off":  {func(_ *testing.T, c *clinic) { c.emu.Advance(10 * time.Minute) }, doctor.LevelFail, []string{"Slack's clock", "five minutes"}},
		"no channel":     {configured("#billing-approvals", "#nowhere"), doctor.LevelFail, []string{"#nowhere (slack.channel) does not exist", "/invite"}},
		"no channel id":  {configured("C03SECURITY", "C0NOWHERE"), doctor.LevelFail, []string{"C0NOWHERE (rule refund) does not exist"}},
		"archived":       {channel(func(ch *emulator.Channel) { ch.Archived = true }), doctor.LevelFail, []string{"C03SECURITY", "is archived"}},
		"not invited":    {channel(func(ch *emulator.Channel) { ch.Private, ch.Members = false, []string{"U02BO"} }), doctor.LevelFail, []string{"C03SECURITY", "the app is not in it", "/invite"}},
		"shared":         {channel(func(ch *emulator.Channel) { ch.ExtShared = true }), doctor.LevelFail, []string{"C03SECURITY", "another organisation", "allow_external"}},
		"shared, wanted": {sharedOnPurpose, doctor.LevelWarn, []string{"C03SECURITY", "its members can read every card"}},
		"no group":       {configured("S0SECURITY", "S0NOBODY"), doctor.LevelFail, []string{"user group S0NOBODY (group security) does not exist"}},
		"group disabled": {group(func(g *emulator.UserGroup) { g.Disabled = true }), doctor.LevelFail, []string{"@security, is disabled"}},
		"group empty":    {group(func(g *emulator.UserGroup) { g.Members = nil }), doctor.LevelFail, []string{"@security, is empty"}},
		"group too small": {group(func(g *emulator.UserGroup) { g.Members = []string{"U02BO"} }), doctor.LevelFail, []string{
			"rule refund, stage peer needs 2 approvals from security, but 1 can approve",
		}},
		"strangers in the group": {group(func(g *emulator.UserGroup) { g.Members = append(g.Members, "U02DEV") }), doctor.LevelWarn, []string{
			"3 people in Slack, 2 of them in the configuration", "member id",
		}},
		"nobody of that id": {configured("U02ANA", "U02ANNA"), doctor.LevelFail, []string{"ana (U02ANNA) does not exist", "Copy member ID"}},
		"a guest":           {person("U02ANA", func(u *emulator.User) { u.IsRestricted = true }), doctor.LevelFail, []string{"ana (U02ANA): this Slack account is a guest"}},
		"a bot":             {person("U02ANA", func(u *emulator.User) { u.IsBot = true }), doctor.LevelFail, []string{"ana (U02ANA): this Slack account is a bot"}},
		"a stranger":        {configured("U02ANA", "U02EXT"), doctor.LevelFail, []string{"ana (U02EXT): this Slack account is a member of another organisation"}},
		"who has left":      {person("U02ANA", func(u *emulator.User) { u.Deleted = true }), doctor.LevelWarn, []string{"ana (U02ANA): this Slack account is deactivated"}},
		"guest in quorum": {person("U02CHEN", func(u *emulator.User) { u.IsRestricted = true }), doctor.LevelFail, []string{
			"rule refund, stage peer needs 2 approvals from security, but 1 can approve",
		}},
		"no public address":  {configured(`public_url: "%URL%"`, `public_url: "%URL%/"`), doctor.LevelWarn, []string{"links work on this machine only"}},
		"two secrets":        {configured("[env:SLACK_SIGNING_SECRET]", "[env:SLACK_SIGNING_SECRET, env:SLACK_BOT_TOKEN]"), doctor.LevelOK, []string{"2 signing secrets", "remove the older one"}},
		"no such upstream":   {configured("http://127.0.0.1:9/v1", "https://billing.invalid/v1"), doctor.LevelFail, []string{"billing: billing.invalid does not resolve", "base_url"}},
		"known to its proxy": {configured(`base_url: "http://127.0.0.1:9/v1"`, `proxy: "http://127.0.0.1:9", base_url: "https://billing.invalid/v1"`), doctor.LevelOK, []string{"billing: 127.0.0.1 resolves"}},
		"no such proxy":      {configured(`base_url: "http://127.0.0.1:9/v1"`, `proxy: "http://proxy.invalid:9", base_url: "http://127.0.0.1:9/v1"`), doctor.LevelFail, []string{"billing: proxy.invalid does not resolve", "correct proxy"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClinic(t)
			test.harm(t, c)
			findings, r := c.examine(t, "--only", "slack", "--only", "upstreams", "--only", "configuration")
			requireFound(t, findings, test.level, test.words...)
			require.Equal(t, levels(findings)[doctor.LevelFail] > 0, r.code == exitFailed, "exit code %d", r.code)
			require.NotContains(t, r.stdout.String()+r.stderr.String(), c.env["SLACK_BOT_TOKEN"], "no secret")
		})
	}
}

func without(scope string) (out []string) {
	for _, s := range emulator.DefaultScopes() {
		if s != scope {
			out = append(out, s)
		}
	}
	return out
}

func configured(before, after string) func(*testing.T, *clinic) {
	return func(t *testing.T, c *clinic) { t.Helper(); c.replace(t, before, after) }
}

func channel(edit func(*emulator.Channel)) func(*testing.T, *clinic) {
	return func(_ *testing.T, c *clinic) { c.emu.UpdateChannel("C03SECURITY", edit) }
}

func sharedOnPurpose(t *testing.T, c *clinic) {
	t.Helper()
	c.emu.UpdateChannel("C03SECURITY", func(ch *emulator.Channel) { ch.ExtShared = true })
	c.replace(t, "  app_id:", "  allow_external: true\n  app_id:")
}

func group(edit func(*emulator.UserGroup)) func(*testing.T, *clinic) {
	return func(_ *testing.T, c *clinic) { c.emu.UpdateUserGroup("S0SECURITY", edit) }
}

func person(id string, edit func(*emulator.User)) func(*testing.T, *clinic) {
	return func(_ *testing.T, c *clinic) { c.emu.UpdateUser(id, edit) }
}

func TestDoctorChecksEmailMatching(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.emu.SetScopes(append(emulator.DefaultScopes(), "users:read.email"))
	c.replace(t, "slack: U02ANA", "email: ana@example.com")
	c.replace(t, "  app_id:", "  match_email: true\n  email_domains: [example.com]\n  app_id:")
	findings, r := c.examine(t, "--only", "slack")
	require.Equal(t, 0, r.code, "%+v", findings)
	requireFound(t, findings, doctor.LevelOK, "3 people found")
	c.emu.UpdateUser("U02ANA", func(u *emulator.User) { u.EmailUnconfirmed = true })
	findings, _ = c.examine(t, "--only", "slack")
	requireFound(t, findings, doctor.LevelFail, "ana (ana@example.com) is not confirmed")
	c.emu.UpdateUser("U02ANA", func(u *emulator.User) { u.Email = "other@example.com" })
	findings, _ = c.examine(t, "--only", "slack")
	requireFound(t, findings, doctor.LevelWarn, "ana (ana@example.com): no Slack user")
	c.emu.SetScopes(emulator.DefaultScopes())
	findings, _ = c.examine(t, "--only", "slack")
	requireFound(t, findings, doctor.LevelFail, "the scope users:read.email is missing")
}

func TestDoctorWarnsOfCallsThatOutlastTheDrain(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.replace(t, "server: {", "server: {drain: 20s, ")
	findings, _ := c.examine(t, "--only", "configuration")
	requireFound(t, findings, doctor.LevelWarn, "server.drain is 20s, and a call to billing may take 30s", "raise server.drain")
}

func TestTheDoctorLooksAtSocketMode(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.replace(t, "  signing_secrets: [env:SLACK_SIGNING_SECRET]\n", "  mode: socket\n  app_token: env:SLACK_APP_TOKEN\n")
	c.env["SLACK_APP_TOKEN"] = "xapp-emulator"
	findings, _ := c.examine(t, "--only", "slack")
	requireFound(t, findings, doctor.LevelFail, "no click can arrive", "socket mode is turned off")
	c.emu.SetSocketMode(true)
	findings, r := c.examine(t, "--only", "slack")
	require.Equal(t, 0, r.code, "%+v", findings)
	requireFound(t, findings, doctor.LevelOK, "Socket Mode", "accepts the app-level token")
	require.Zero(t, c.emu.Sockets(), "a connection would take clicks from the service")
	for token, want := range map[string]string{
		"xapp-wrong": "invalid_auth", "xoxb-test": "does not begin with xapp-", "xapp-1-A0OTHER-1-abc": "belongs to the app A0OTHER",
	} {
		c.env["SLACK_APP_TOKEN"] = token
		findings, _ = c.examine(t, "--only", "slack")
		requireFound(t, findings, doctor.LevelFail, "no click can arrive", want)
	}
}

func TestDoctorFailsIfTheRequestURLDoesNotLeadToTheService(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]string{http.StatusOK: "not as Countersign does", http.StatusBadGateway: "status 502", http.StatusUnauthorized: "another signing secret"} {
		c := newClinic(t)
		other, _ := recorder(t, status)
		c.replace(t, `public_url: "%URL%"`, "public_url: "+other)
		findings, _ := c.examine(t, "--only", "slack")
		requireFound(t, findings, doctor.LevelFail, "fails from this machine", want)
	}
}

func TestTheDoctorUsesUpNoRotatingToken(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.emu.SetAuthError("token_expired")
	findings, _ := c.examine(t, "--only", "slack")
	requireFound(t, findings, doctor.LevelFail, "token_expired", "refresh_token")
	c.replace(t, "  app_id:", "  client_id: \"1.2\"\n  client_secret: env:CLIENT_SECRET\n  refresh_token: env:REFRESH_TOKEN\n  app_id:")
	c.env["CLIENT_SECRET"], c.env["REFRESH_TOKEN"] = "client-secret", "xoxe-1-refresh"
	findings, r := c.examine(t, "--only", "slack")
	requireFound(t, findings, doctor.LevelFail, "has expired, so Slack was not checked", "start the service")
	require.Equal(t, exitFailed, r.code)
}

func TestTheDoctorWaitsAsLongAsSlackAsks(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.emu.AddFault(emulator.Fault{Method: "users.info", Kind: emulator.RateLimited, RetryAfter: 1})
	findings, r := c.examine(t, "--only", "slack")
	require.Equal(t, 0, r.code, "%+v", findings)
	require.Contains(t, r.stderr.String(), "Slack rate-limited users.info: waiting 1s")
}

func TestE2ETheDoctorFindsWhatIsWrongInTheDatabase(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		url, sql string // sql is executed by the owner
		level    doctor.Level
		words    []string
	}{
		"not there":    {"postgres://nobody@127.0.0.1:1/nothing?connect_timeout=2", "", doctor.LevelFail, []string{"connect", "DATABASE_URL"}},
		"not migrated": {dbtest.Empty(t), "", doctor.LevelFail, []string{"countersign migrate"}},
		"too old":      {dbtest.Database(t), `UPDATE schema_migrations SET version = 13`, doctor.LevelFail, []string{"the schema is at 13", "migrate"}},
		"too new":      {dbtest.Database(t), `UPDATE schema_migrations SET version = 9999`, doctor.LevelWarn, []string{"newer than"}},
		"half-way":     {dbtest.Database(t), `UPDATE schema_migrations SET dirty = true`, doctor.LevelFail, []string{"halfway"}},
		"may not":      {dbtest.Database(t), `REVOKE INSERT ON slack_outbox FROM countersign_app`, doctor.LevelFail, []string{"may not INSERT slack_outbox", "GRANT INSERT"}},
		"may too much": {dbtest.Database(t), `GRANT UPDATE ON audit_events TO countersign_app`, doctor.LevelFail, []string{"may UPDATE audit_events", "REVOKE UPDATE"}},
		"a held log": {
			dbtest.Database(t), `INSERT INTO audit_status (part, red_since, reason, held) VALUES ('signer', now(), 'it is older', true)`,
			doctor.LevelFail,
			[]string{"stopped at its signer: it is older", "countersign audit continue"},
		},
		"a log that nobody signs": {
			dbtest.Database(t), `SET session_replication_role = replica; INSERT INTO service_events (stream, seq, type, at, actor_kind, actor_name, actor_via, data, canon, prev_hash, hash, key_id, signature)
				SELECT 'config', 1, 'x', now() - interval '1 hour', 'worker', '', '', '{}', '', h, h, 'x', h || h FROM (SELECT sha256('') AS h) x;
				INSERT INTO audit_pending (stream, seq) VALUES ('config', 1)`,
			doctor.LevelWarn,
			[]string{" ago are not in a signed checkpoint", "countersign audit sign"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if test.sql != "" {
				conn, err := pgx.Connect(t.Context(), test.url)
				require.NoError(t, err)
				_, err = conn.Exec(t.Context(), test.sql)
				require.NoError(t, err)
				require.NoError(t, conn.Close(t.Context()))
			}
			c := newClinic(t)
			findings, r := c.examine(t, "--only", "database", "--database-url", test.url)
			requireFound(t, findings, test.level, test.words...)
			require.Equal(t, levels(findings)[doctor.LevelFail] > 0, r.code == exitFailed, "exit code %d", r.code)
		})
	}
}

func TestTheDoctorSaysWhyTheDatabaseTakesNoConnection(t *testing.T) {
	t.Parallel()
	there := dbtest.Database(t)
	changed := func(change func(*url.URL)) string {
		u, err := url.Parse(there)
		require.NoError(t, err)
		change(u)
		return u.String()
	}
	for where, do := range map[string]string{
		"postgres://nobody@127.0.0.1:1/nothing?connect_timeout=2":                         "that Postgres runs there",
		changed(func(u *url.URL) { u.User = url.UserPassword("nobody_at_all", "wrong") }): "correct the login and password",
		changed(func(u *url.URL) { u.Path = "/no_such_database" }):                        "create the database",
		loginURL(t, there, "pg_monitor"):                                                  "GRANT countersign_app to the login",
	} {
		findings, r := newClinic(t).examine(t, "--only", "database", "--database-url", where)
		requireFound(t, findings, doctor.LevelFail, "connect to the database", do)
		require.Equal(t, exitFailed, r.code)
	}
}

func TestDoctorReportsMissingLogRoles(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	findings, r := c.examine(t, "--only", "database", "--database-url", loginURL(t, dbtest.Database(t), "countersign_app, countersign_integrator"))
	requireFound(t, findings, doctor.LevelFail, "may not act as countersign_signer", "GRANT countersign_signer TO login_of_")
	require.Equal(t, exitFailed, r.code)
}

func TestE2ETheDoctorLooksAtTheStandby(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	for where, why := range map[string]string{url: "it is not a standby", "postgres://nobody@127.0.0.1:1/nothing?connect_timeout=2": "connect"} {
		c := newClinic(t)
		c.env["READ_DATABASE_URL"] = where
		findings, _ := c.examine(t, "--only", "database", "--database-url", url)
		requireFound(t, findings, doctor.LevelWarn, "lists and searches are read from the primary", why, "READ_DATABASE_URL")
	}
}

func TestE2EDoctorReportsTheKillSwitch(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	store := dbtest.Store(t, dbtest.PoolOf(t, url), &dbtest.Outbox{})
	owner, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = owner.Close(context.WithoutCancel(t.Context())) })
	queue := func(at string) {
		_, err := owner.Exec(t.Context(), `INSERT INTO river_queue (name, created_at, updated_at, paused_at) VALUES ('execute', now(), now(), `+at+`)
			ON CONFLICT (name) DO UPDATE SET paused_at = excluded.paused_at`)
		require.NoError(t, err)
	}
	note := func(typ string) {
		require.NoError(t, store.NoteServiceEvent(t.Context(), execution.CallsStream, typ, approvals.Actor{Kind: approvals.ActorPerson, Name: "olga"}, nil))
	}
	c := newClinic(t)
	c.env["DATABASE_URL"], c.env["EVENT_KEY"], c.env["CHECKPOINT_KEY"] = url, dbtest.EventKey, dbtest.CheckpointKey
	says := func(level doctor.Level, words ...string) {
		t.Helper()
		findings, _ := c.examine(t, "--only", "database")
		requireFound(t, findings, level, append(words, "halted", "in the console")...)
	}
	queue("now()")
	says(doctor.LevelWarn, "without a signed event")
	note(execution.CallsHalted)
	says(doctor.LevelWarn, "were halted by olga at ")
	queue("NULL")
	says(doctor.LevelFail, "olga at ", "was resumed in the database")
	_, err = owner.Exec(t.Context(), `SET session_replication_role = replica; UPDATE service_events SET signature = sha256('') || sha256('') WHERE stream = 'calls'`)
	require.NoError(t, err)
	says(doctor.LevelFail, "is not genuine")
	note(execution.CallsResumed)
	findings, _ := c.examine(t, "--only", "database")
	for _, f := range findings {
		require.NotContains(t, f.What, "halted")
	}
}

func TestE2ETheDoctorFindsProcessesWithAnotherConfiguration(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	store := dbtest.Store(t, dbtest.PoolOf(t, url), &dbtest.Outbox{})
	p := execution.Process{ID: execution.NewProcessID(), Host: "api-7", PID: 42, Version: "1", Config: strings.Repeat("0", 64)}
	require.NoError(t, store.ReportProcess(t.Context(), p))
	c := newClinic(t)
	c.env["DATABASE_URL"] = url
	findings, _ := c.examine(t, "--only", "database")
	requireFound(t, findings, doctor.LevelWarn, "a different configuration is in effect on api-7 (process 42")
}

func TestE2EDeepDoctorChecksEveryTicket(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	c := newClinic(t)
	c.env["DATABASE_URL"], c.env["KEYSET"], c.env["EVENT_KEY"], c.env["CHECKPOINT_KEY"] = url, dbtest.Keyset, dbtest.EventKey, dbtest.CheckpointKey
	id := recordedOn(t, url).submit(t, "ci", "", "POST", "/refunds").ID
	findings, r := c.examine(t, "--only", "database", "--deep")
	require.Equal(t, 0, r.code, r.stdout)
	for _, p := range invariants.Promises() {
		requireFound(t, findings, doctor.LevelOK, p.Kept)
	}

	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	_, err = conn.Exec(t.Context(), `SET session_replication_role = replica; UPDATE tickets SET reminders = 7`)
	require.NoError(t, err)
	findings, r = c.examine(t, "--only", "database", "--deep")
	require.Equal(t, exitFailed, r.code)
	requireFound(t, findings, doctor.LevelFail, id, "the replay of its events in: Reminders", "preserve the database")
	last := findings[len(findings)-1]
	require.Equal(t, doctor.Finding{Level: doctor.LevelFail, Area: "promises", What: last.What, Do: last.Do, Promise: invariants.Edited, Ticket: id}, last, "for programs")

	_, r = c.examine(t, "--only", "database", "--deep", "--since", "2100-01-01")
	require.Equal(t, 0, r.code, "none is that young")
	_, r = c.examine(t, "--since", "7d")
	r.requireRefused(t, exitUsage, "--deep")

	_, err = conn.Exec(t.Context(), `REVOKE SELECT ON river_job FROM countersign_app`)
	require.NoError(t, err)
	findings, _ = c.examine(t, "--only", "database", "--deep")
	requireFound(t, findings, doctor.LevelFail, "the check stopped after")
	require.False(t, slices.ContainsFunc(findings, func(f doctor.Finding) bool { return f.Area == "promises" && f.Level == doctor.LevelOK }), "it has not seen that any promise is kept")
}

// An expired client certificate is refused at once.
func TestDoctorReportsCertificateExpiry(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.replace(t, `base_url: "http://127.0.0.1:9/v1"}`, `base_url: "http://127.0.0.1:9/v1", certificate: {certificate: env:OURS, key: env:OURS_KEY}}`)
	now := time.Now() //nolint:forbidigo // that of the program
	for name, x := range map[string]struct {
		left  time.Duration
		level doctor.Level
	}{"long to go": {60 * 24 * time.Hour, doctor.LevelOK}, "next week": {7 * 24 * time.Hour, doctor.LevelWarn}, "over": {-time.Hour, doctor.LevelFail}} {
		c.env["OURS"], c.env["OURS_KEY"] = selfSigned(t, now.Add(x.left))
		findings, _ := c.examine(t, "--only", "configuration")
		t.Log(name)
		requireFound(t, findings, x.level, "the certificate for upstream billing expire")
	}
}

// TestDoctorReportsTheEarliestCertificateExpiry: callers show one receiver certificates of their own.
func TestDoctorReportsTheEarliestCertificateExpiry(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	caller := `
  - {name: %[1]s, key_sha256: %[2]s, upstreams: [billing], callbacks: {secret: env:CALLBACK_SECRET, origins: [{origin: "https://hooks.example.com", certificate: {certificate: env:%[3]s, key: env:%[3]s_KEY}}]}}`
	c.replace(t, "callers:", "callers:"+fmt.Sprintf(caller, "first", hashOf("first"), "SHORT")+fmt.Sprintf(caller, "second", hashOf("second"), "OURS"))
	now := time.Now() //nolint:forbidigo // that of the program
	c.env["SHORT"], c.env["SHORT_KEY"] = selfSigned(t, now.Add(7*24*time.Hour))
	c.env["OURS"], c.env["OURS_KEY"] = selfSigned(t, now.Add(60*24*time.Hour))
	findings, _ := c.examine(t, "--only", "configuration")
	requireFound(t, findings, doctor.LevelWarn, "the certificate for https://hooks.example.com")
}

// selfSigned makes a certificate that counts until then, and its key, in PEM.
func selfSigned(t *testing.T, until time.Time) (certificate, key string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: until.Add(-time.Hour), NotAfter: until}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}))
}

func TestDoctorRunsCredentialPrograms(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	script := write(t, "token.sh", `set -eux; test "$STORE_TOKEN" = canary-right || { echo "Permission denied" >&2; exit 2; }; echo canary-printed`)
	c.replace(t, `"http://127.0.0.1:9/v1"}`, `"http://127.0.0.1:9/v1", credentials: {header: X-Key, value: "exec:/bin/sh `+script+`", env: [STORE_TOKEN]}}`)
	for token, want := range map[string]struct {
		level doctor.Level
		words []string
	}{
		"canary-right": {doctor.LevelOK, []string{"printed a credential"}},
		"canary-wrong": {doctor.LevelFail, []string{"exit status 2", "permission denied", "STORE_TOKEN"}},
	} {
		c.env["STORE_TOKEN"] = token
		findings, r := c.examine(t, "--only", "upstreams")
		requireFound(t, findings, want.level, want.words...)
		require.NotContains(t, r.stdout.String()+r.stderr.String(), "canary")
	}
}
