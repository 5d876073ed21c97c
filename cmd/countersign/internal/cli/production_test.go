package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/testtools/harness"
)

// markedBlock is shell code to run. Its mark can name the one kind of installation that it is for.
var markedBlock = regexp.MustCompile("(?s)<!-- run(?:: (\\w+))? -->\n```sh\n(.*?\n)```\n")

// tutorialFolder leaves what the tutorial does: a stopped service that has sent a read. One ticket still waits for approval.
const tutorialFolder = `GITHUB_TOKEN=github_pat_test SLACK_BOT_TOKEN=xoxb-test SLACK_APP_TOKEN=xapp-test $FIRST init \
  --upstream github=https://api.github.com --preset github --listen 127.0.0.1:8080 --channel billing-approvals --approvers security
$FIRST serve > serve.log 2>&1 &
curl -fsS --retry 120 --retry-delay 1 --retry-connrefused http://127.0.0.1:8080/proxy/github/repos/acme/shop/branches -H "Authorization: Bearer $(cat keys/caller.key)"
$FIRST submit github DELETE /repos/acme/shop --why tutorial --server http://127.0.0.1:8080 --key-file keys/caller.key
kill $!; wait $!
unset MIGRATE_DATABASE_URL
`

// TestE2EProductionPage runs the commands of docs/production.md, in a folder from this build and in one from the last
// release, on both kinds of database. Only addresses and secrets are replaced.
func TestE2EProductionPage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../docs/production.md")
	require.NoError(t, err)
	released := releasedBinary(t)
	for _, kinds := range [][]string{{"embedded", harness.SecondRelease}, {"postgres", harness.SecondRelease}, {"embedded"}, {"postgres"}} {
		t.Run(strings.Join(kinds, " from "), func(t *testing.T) {
			t.Parallel()
			github, githubCalls := recorder(t, http.StatusOK)
			billing, billingCalls := recorder(t, http.StatusOK)
			server := newPrivateServer(t, `CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`)
			maintenance := server.url(t, "", "postgres")
			runSQL(t, maintenance, `DROP DATABASE countersign`)
			host := regexp.MustCompile(`@([^/]+)/`).FindStringSubmatch(string(server))[1]
			code := tutorialFolder
			for _, block := range markedBlock.FindAllStringSubmatch(string(page), -1) {
				if block[1] == "" || slices.Contains(kinds, block[1]) {
					code += block[2]
				}
			}
			code += "countersign tickets --json > tickets.json\nstop\n"
			local := strings.NewReplacer("https://api.github.com", github, "https://billing.example.com", billing, "127.0.0.1:8080", unusedAddress(t),
				"admin:…@db.example.com", "admin:secret@"+host, "db.example.com", host, "bil_…", "bil_token_of_the_test")

			shell, out := unprivilegedShell(t, "set -o pipefail\n"+local.Replace(code)), &buffer{}
			shell.Env = append(shell.Env, "SLACK_API_URL="+socketWorkspace(t).BaseURL()+"/api/", "FIRST=countersign")
			want := []string{"pending", "succeeded"}
			if len(kinds) > 1 {
				want = append(want, "succeeded") // the release opens a ticket for a read
				shell.Env = append(shell.Env, "FIRST="+released)
			}
			if kinds[0] == "postgres" {
				shell.Env = append(shell.Env, "MIGRATE_DATABASE_URL="+server.url(t, "admin", "postgres"))
			}
			shell.Stdout, shell.Stderr = out, out
			require.NoError(t, shell.Run(), "%s", out)

			for _, text := range []string{"countersign_build_info", "Calls are halted", "Restored", "the log continues as", "VERIFIED", "no ticket is lost"} {
				require.Contains(t, out.String(), text)
			}
			tickets, err := os.ReadFile(filepath.Join(shell.Dir, "tickets.json"))
			require.NoError(t, err)
			var states []string
			for line := range strings.Lines(string(tickets)) {
				states = append(states, document(t, line)["state"].(string))
			}
			require.ElementsMatch(t, want, states)
			require.Len(t, githubCalls, 1, "only the read was sent, and once")
			require.Len(t, billingCalls, 1)
			require.Equal(t, "Bearer bil_token_of_the_test", (<-billingCalls).header.Get("Authorization"))
			requireText(t, server.url(t, "", "countersign"), `SELECT count(*)::text FROM tickets`, strconv.Itoa(len(want)))
			requireText(t, maintenance, `SELECT count(*)::text FROM pg_stat_user_tables`, "0")
		})
	}
}

// releasedBinary builds the last release, from the source and the build cache that make compat uses. RELEASED_BINARY
// names one that is built already.
func releasedBinary(t *testing.T) string {
	t.Helper()
	if built := os.Getenv("RELEASED_BINARY"); built != "" {
		return built
	}
	tree, err := harness.Checkout(t.Context(), harness.SecondRelease)
	require.NoError(t, err)
	binary := filepath.Join(readableDir(t), "countersign")
	require.NoError(t, harness.Build(t.Context(), tree, binary))
	return binary
}
