package cli

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
)

func namesIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestE2EInitCanBeRepeatedUntilItSucceeds(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	env := map[string]string{"SLACK_API_URL": socketWorkspace(t).BaseURL() + "/api/", "SHOP_TOKEN": `a"$b-7f3k9q2m8x4w6z1v`}
	run := func(flags ...string) *running {
		return command(t, env, append([]string{
			"init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--channel", "#billing-approvals", "--approvers", "security",
		}, flags...)...)
	}
	run().requireRefused(t, exitUsage, "SLACK_BOT_TOKEN", "again")
	require.Equal(t, []string{"slack-manifest.yaml"}, namesIn(t, dir))
	env["SLACK_BOT_TOKEN"], env["SLACK_APP_TOKEN"] = "xoxb-test", "xapp-test"
	run("--channel", "nowhere").requireRefused(t, exitUsage, "/invite")
	run("--approvers", "nobody").requireRefused(t, exitUsage, `"security"`)
	require.Equal(t, exitUsage, run("--listen", "nonsense").code)
	require.Equal(t, []string{"slack-manifest.yaml"}, namesIn(t, dir))

	done := run()
	require.Equal(t, 0, done.code, "%s%s", done.stdout, done.stderr)
	for _, name := range []string{"countersign.env", "keys/keyset.json", "keys/event.key", "keys/checkpoint.key", "keys/caller.key"} {
		info, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm(), name)
	}
	run().requireRefused(t, exitUsage, "never overwrites")
	for _, args := range [][]string{{"serve", "--check", "--strict"}, {"policy", "test", filepath.Join(dir, "policy-test.yaml")}} {
		r := command(t, nil, append(args, "--config", dir)...) // as in a container
		require.Equal(t, 0, r.code, "%s%s", r.stdout, r.stderr)
	}
}

func TestE2EInitAsksAgainAfterEachMistake(t *testing.T) {
	t.Parallel()
	server, dir := newPrivateServer(t, `CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`,
		`CREATE ROLE reader LOGIN PASSWORD 'secret'`, `CREATE ROLE countersign_gate`), t.TempDir()
	admin := server.url(t, "admin", "postgres")
	var answers, complaints []string
	for _, line := range [][2]string{
		{"shop=127.0.0.1:9", "must begin with https://"},
		{"shop=http://127.0.0.1:9"},
		{`Authorization: Bearer 7f3k9q2m8x4w6z1v`},
		{"localhost:eighty", "as HOST:PORT"},
		{"0.0.0.0:8080"},
		{"gate.example.com", "as https://HOST"},
		{"", "needs a public https address"},
		{"8090"},
		{"localhost:5432", "not a Postgres URL"},
		{strings.Replace(admin, "secret", "wrong", 1), "administrator: the server at 127.0.0.1 refused: FATAL: password authentication failed"},
		{server.url(t, "reader", "postgres")},
		{"Shop!", "lower-case letters"},
		{"shop", "needs CREATEROLE"},
		{admin},
		{"xapp-test", "this is the app-level token"},
		{"xoxb-wrong", "invalid_auth"},
		{"Bearer xoxb-test"},
		{"xoxb-test", "does not begin with xapp-"},
		{"xapp-wrong", "was refused"},
		{"SLACK_APP_TOKEN='xapp-test'"},
		{"nowhere", "/invite"},
		{"#billing-approvals"},
		{"Lindqvist", "bo@example.com"},
		{"gus@contractor.example", "cannot approve"},
		{"Bo Lindqvist, chen@example.com, @dev, U02BO"},
		{"refunds!", "a name is"},
		{"refund job"},
	} {
		if answers = append(answers, line[0]); line[1] != "" {
			complaints = append(complaints, "That did not work: .*"+regexp.QuoteMeta(line[1]))
		}
	}
	env := map[string]string{"SLACK_API_URL": socketWorkspace(t, "users:read.email").BaseURL() + "/api/"}
	r := launchWith(t, env, strings.NewReader(strings.Join(answers, "\n")), "init", "--dir", dir)
	r.end(t, startLimit)
	require.Equal(t, 0, r.code, "%s%s", r.stdout, r.stderr)
	require.Regexp(t, strings.Join(complaints, "(?s:.*)"), r.stdout.String())
	require.Equal(t, len(complaints), strings.Count(r.stdout.String(), "That did not work"), r.stdout)

	config, err := (&service.ConfigSource{Path: dir, Getenv: func(string) string { return "" }}).Load()
	require.NoError(t, err)
	credential := config.Upstreams[0].Credentials[0]
	require.Equal(t, "Bearer 7f3k9q2m8x4w6z1v", credential.Prefix+credential.Value.Reveal())
	require.Equal(t, "127.0.0.1:8090", config.Server.Listen)
	require.Equal(t, "refund-job", config.Callers[0].Name)
	require.ElementsMatch(t, []string{"bo", "chen", "dev"}, config.Groups[0].Members)
}

func TestInitSaysThatItWasInterrupted(t *testing.T) {
	t.Parallel()
	stdin, typing := io.Pipe()
	t.Cleanup(func() { _ = typing.Close() })
	r := launchWith(t, nil, stdin, "init", "--dir", t.TempDir())
	r.stop()
	r.end(t, commandLimit)
	r.requireRefused(t, exitFailed, "interrupted", "installed nothing")
}

// allowReads turns on the rule for reads that init writes as a comment for an unknown API, for every path.
const allowReads = `sed -i.bak -e '/^  # - name: "read"/,/record:/s/^  # /  /' -e 's| path: /example,||' countersign.yaml` + "\n"

func TestE2EInitWithEmbeddedPostgresAndNoSlack(t *testing.T) {
	t.Parallel()
	dir, address := readableDir(t), unusedAddress(t)
	upstream, calls := recorder(t, http.StatusOK)
	r := command(t, nil, "init", "--dir", dir, "--upstream", "shop="+upstream, "--listen", address)
	require.Equal(t, 0, r.code, r.stderr)
	launch(t, nil, "serve", "--config", filepath.Join(dir, "countersign.yaml")).logged(t, "serving")
	typedIn(t, dir, `ID=$(countersign submit shop POST /orders --why test --key-file keys/caller.key --json | grep -o 'tkt_[A-Za-z0-9]*' | sed -n 1p)
DIGEST=$(countersign tickets "$ID" --key-file keys/approver.key --json | sed -E 's/.*"digest":"([^"]+)".*/\1/')
countersign approve "$ID" --key-file keys/approver.key --yes --digest "$DIGEST"`, "COUNTERSIGN_URL=http://"+address)
	require.Equal(t, "/orders", arrival(t, calls, "the approved call").path)
}

func TestE2EInitWithAManagedDatabase(t *testing.T) {
	t.Parallel()
	server, dir := newPrivateServer(t, `CREATE ROLE admin LOGIN CREATEROLE PASSWORD 'secret'`), t.TempDir()
	run := func(dir string) *running {
		r := launch(t, map[string]string{"MIGRATE_DATABASE_URL": server.url(t, "admin", "postgres")},
			"init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop")
		r.end(t, startLimit)
		return r
	}
	run(dir).requireRefused(t, exitFailed, "CREATEDB")
	runSQL(t, string(server), `ALTER ROLE admin CREATEDB`)
	r := run(dir)
	require.Equal(t, 0, r.code, "%s%s", r.stdout, r.stderr)
	run(t.TempDir()).requireRefused(t, exitUsage, "--database-name")
	r = command(t, nil, "doctor", "--config", filepath.Join(dir, "countersign.yaml"), "--only", "database")
	require.Equal(t, 0, r.code, r.stdout)
	require.NotContains(t, r.stdout.String(), "DATABASE_URL is not set")
}

func TestE2EDevGatesAnUpstreamOfTheUser(t *testing.T) {
	t.Parallel()
	upstream, calls := recorder(t, http.StatusOK)
	at := announced(t, launch(t, map[string]string{"SHOP_TOKEN": "shop-secret"}, "dev", "--json", "--port", "0", "--dir", openDir(t), "--upstream", "shop="+upstream))
	as := func(key string, args ...string) map[string]any {
		r := command(t, map[string]string{"COUNTERSIGN_URL": at["api"], "COUNTERSIGN_KEY": at[key]}, append(args, "--json")...)
		return document(t, r.stdout.String())
	}
	read := as("api_key", "submit", "shop", "GET", "/orders", "--why", "test")
	require.Equal(t, "pending", read["state"], "the read of an unknown API needs approval")
	id := read["id"].(string)
	as("approver_key", "approve", id, "--yes", "--digest", as("approver_key", "tickets", id)["digest"].(string))
	require.Equal(t, "Bearer shop-secret", arrival(t, calls, "the read").header.Get("Authorization"))
	require.Empty(t, calls)
}
