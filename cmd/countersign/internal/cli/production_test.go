package cli

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/migrations"
	"countersign/test/harness"
	"countersign/test/manual"
)

// tutorialFolder leaves what the tutorial does: a stopped service that has sent a read. One ticket still waits for approval.
const tutorialFolder = `GITHUB_TOKEN=github_pat_test SLACK_BOT_TOKEN=xoxb-test SLACK_APP_TOKEN=xapp-test $FIRST init \
  --upstream github=https://api.github.com --preset github --listen 127.0.0.1:8080 --channel billing-approvals --approvers security
$FIRST serve > serve.log 2>&1 &
curl -fsS --retry 120 --retry-delay 1 --retry-connrefused http://127.0.0.1:8080/proxy/github/repos/acme/shop/branches -H "Authorization: Bearer $(cat keys/caller.key)"
$FIRST submit github DELETE /repos/acme/shop --why tutorial --server http://127.0.0.1:8080 --key-file keys/caller.key
kill $!; wait $!
unset MIGRATE_DATABASE_URL
`

// pageCode returns the shell code of a page that is marked with one of kinds. The empty kind selects the plain mark.
func pageCode(t *testing.T, name string, kinds ...string) (code string) {
	t.Helper()
	for _, block := range manual.Blocks(t, name, kinds...) {
		if block.Kind == "promote" {
			code += "curl -fsS $STOP_PRIMARY\n" // the page leaves this to the reader's platform
		}
		code += block.Code
	}
	return code
}

// site is what the pages' addresses stand for.
type site struct {
	server                    privateServer
	githubCalls, billingCalls <-chan recorded
	local                     *strings.Replacer
	env                       []string
	dir                       string // the folder, once run has returned
}

// newSite starts the servers. With postgres17, the directory of the programs that the recovery page upgrades to, it also
// starts the page's standby.
func newSite(t *testing.T, postgres17 string) *site {
	t.Helper()
	primary, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	stopPrimary := sync.OnceValue(func() error { return primary.Stop(context.WithoutCancel(t.Context())) })
	t.Cleanup(func() { require.NoError(t, stopPrimary()) })
	s := &site{server: privateServer(primary.URL().Reveal())}
	runSQL(t, string(s.server), `CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`)
	first, err := url.Parse(string(s.server))
	require.NoError(t, err)
	var github, billing string
	github, s.githubCalls = recorder(t, http.StatusOK)
	billing, s.billingCalls = recorder(t, http.StatusOK)
	replacements := []string{
		"https://api.github.com", github, "https://billing.example.com", billing, "127.0.0.1:8080", unusedAddress(t), "bil_…", "bil_token_of_the_test",
		"sslmode=verify-full", "sslmode=disable", // the test's server has no certificate
		"admin:…", "admin:secret", "postgres:…", first.User.String(), "db.example.com", first.Host, "/usr/lib/postgresql/17/bin", postgres17,
	}
	platform := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if stopPrimary() != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(platform.Close)
	s.env = []string{"SLACK_API_URL=" + socketWorkspace(t).BaseURL() + "/api/", "FIRST=countersign", "STOP_PRIMARY=" + platform.URL}
	if postgres17 != "" {
		standby, err := primary.Standby(t.Context())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, standby.Stop(context.WithoutCancel(t.Context()))) })
		second, err := url.Parse(standby.URL().Reveal())
		require.NoError(t, err)
		replacements = append(replacements, "standby.example.com", second.Host)
	}
	runSQL(t, s.server.url(t, "", "postgres"), `DROP DATABASE countersign WITH (FORCE)`)
	s.local = strings.NewReplacer(replacements...)
	return s
}

// run runs code in a new folder from the tutorial, and returns the output and the states of the tickets.
func (s *site) run(t *testing.T, code string) (output string, states []string) {
	t.Helper()
	code = "set -o pipefail\n" + tutorialFolder + code + "countersign tickets --json > tickets.json\nstop\n"
	shell, out := unprivilegedShell(t, s.local.Replace(code)), &buffer{}
	shell.Env, shell.Stdout, shell.Stderr = append(shell.Env, s.env...), out, out
	require.NoError(t, shell.Run(), "%s", out)
	s.dir = shell.Dir
	tickets, err := os.ReadFile(filepath.Join(shell.Dir, "tickets.json"))
	require.NoError(t, err)
	for line := range strings.Lines(string(tickets)) {
		states = append(states, document(t, line)["state"].(string))
	}
	require.Len(t, s.githubCalls, 1, "only the read was sent, and once")
	return out.String(), states
}

// TestE2EProductionPage runs the commands for an upgrade, for production and for recovery, in a folder from this
// build and in one from an earlier release, on both kinds of database. Only addresses and secrets are replaced.
func TestE2EProductionPage(t *testing.T) {
	t.Parallel()
	postgres15, postgres17 := harness.PostgresPrograms(t, 15), harness.PostgresPrograms(t, 17)
	release := earlierRelease(t)
	for _, kinds := range [][]string{{"embedded", release.Version}, {"postgres", release.Version}, {"embedded"}, {"postgres"}} {
		t.Run(strings.Join(kinds, " from "), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, postgres17)
			s.env = append(s.env, "EMBEDDED_PG_BIN="+postgres15)
			want := []string{"pending", "succeeded"}
			if len(kinds) > 1 {
				want = append(want, ticketsOfARead(release)...)
				s.env = append(s.env, "FIRST="+releasedBinary(t, release))
			}
			if kinds[0] == "postgres" {
				s.env = append(s.env, "MIGRATE_DATABASE_URL="+s.server.url(t, "admin", "postgres"))
			}
			kinds := append([]string{"", "always", "promote"}, kinds...)
			var code strings.Builder
			for _, page := range []string{"../UPGRADING.md", "production.md", "recovery.md", "reference/recovery.md"} {
				code.WriteString(pageCode(t, page, kinds...))
			}
			out, states := s.run(t, code.String()+pageCode(t, "recovery.md", "verifying"))

			for _, text := range []string{"countersign_build_info", "Calls are halted", "Restored", "the log continues as", "this key has replaced", "VERIFIED", "no ticket is lost"} {
				require.Contains(t, out, text)
			}
			require.Regexp(t, `tkt_\w+ +open .* github DELETE /repos/acme/shop`, out, "restore lists what it has stopped")
			require.NotContains(t, out, "warning: the")
			require.ElementsMatch(t, want, states)
			require.Len(t, s.billingCalls, 1)
			require.Equal(t, "Bearer bil_token_of_the_test", (<-s.billingCalls).header.Get("Authorization"))
			if slices.Contains(kinds, "embedded") {
				require.DirExists(t, filepath.Join(s.dir, "moved/old-postgres/pg15"))
				require.DirExists(t, filepath.Join(s.dir, "moved/pg17"))
			}
			if !slices.Contains(kinds, release.Version) || release.AtLeast("0.4.0") { // earlier releases wrote a shorter .gitignore
				requireOnlyPublicFilesInGit(t, s.dir)
			}
		})
	}
}

func requireOnlyPublicFilesInGit(t *testing.T, dir string) {
	t.Helper()
	repository := t.TempDir()
	require.NoError(t, exec.CommandContext(t.Context(), "git", "init", "--quiet", "--bare", repository).Run())                                              //nolint:gosec // the test's directory
	out, err := exec.CommandContext(t.Context(), "git", "--git-dir", repository, "--work-tree", dir, "ls-files", "--others", "--exclude-standard").Output() //nolint:gosec // likewise
	require.NoError(t, err)
	for name := range strings.FieldsSeq(string(out)) {
		require.Regexp(t, `^(\.gitignore|\.countersign\.schema\.json|[\w-]+\.yaml|auditor\.txt|published\.txt|tickets\.json|(data-)?checkpoints/.*)$`, name)
	}
}

// TestE2ERecoveryPageUndoesAnUpgrade runs the part of UPGRADING.md that needs an earlier release.
func TestE2ERecoveryPageUndoesAnUpgrade(t *testing.T) {
	t.Parallel()
	release := earlierRelease(t)
	s := newSite(t, "")
	s.env = append(s.env, "FIRST="+releasedBinary(t, release))
	const upgrade = `countersign-old() { exec "$FIRST" "$@"; }
cp countersign.yaml countersign.yaml.before-upgrade
countersign backup --out before-upgrade.dump
countersign migrate
`
	const calls = `until ready | grep '"calls":"made"'; do sleep 1; done
export COUNTERSIGN_KEY=$(cat keys/caller.key)
`
	out, states := s.run(t, upgrade+pageCode(t, "production.md", "always")+pageCode(t, "recovery.md", "always")+pageCode(t, "../UPGRADING.md", "rollback")+calls)
	if release.Schema < migrations.Latest {
		require.Contains(t, out, "still run countersign audit continue with this build")
	}
	require.Contains(t, out, "the log continues as")
	require.ElementsMatch(t, append(ticketsOfARead(release), "pending"), states)
}

// earlierRelease returns the release from which the tests upgrade: the last one, unless UPGRADE_FROM names another.
func earlierRelease(t *testing.T) harness.Release {
	t.Helper()
	name := cmp.Or(os.Getenv("UPGRADE_FROM"), "last")
	release, ok := harness.FindRelease(name)
	require.True(t, ok, "UPGRADE_FROM: %q is not a release. UPGRADING.md lists the releases", name)
	return release
}

// ticketsOfARead returns the states of the tickets that the tutorial's read leaves. Since 0.3.0, it gets an access record instead.
func ticketsOfARead(release harness.Release) []string {
	if release.AtLeast("0.3.0") {
		return nil
	}
	return []string{"succeeded"}
}

// releasedBinary builds a release. RELEASED_BINARY names one that is built already. In a copy without git history, it
// skips the test, unless UPGRADE_FROM asks for it.
func releasedBinary(t *testing.T, release harness.Release) string {
	t.Helper()
	if built := os.Getenv("RELEASED_BINARY"); built != "" {
		return built
	}
	binary := filepath.Join(readableDir(t), "countersign")
	err := release.Build(t.Context(), binary)
	if errors.Is(err, harness.ErrNoHistory) && os.Getenv("UPGRADE_FROM") == "" {
		t.Skipf("SKIPPED, NOT TESTED: %v", err)
	}
	require.NoError(t, err)
	return binary
}
