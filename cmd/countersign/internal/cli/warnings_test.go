package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// configWithWarning writes a configuration whose credential prefix lacks its space.
func configWithWarning(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(settings{keyless: true}.file(t))
	require.NoError(t, err)
	return write(t, "countersign.yaml", strings.Replace(string(text), "header: Authorization,", "header: Authorization, prefix: Bearer,", 1))
}

const prefixWarning = "the prefix is joined to the value without a space"

func TestE2EWarningsAreShownAndStrictMakesThemErrors(t *testing.T) {
	t.Parallel()
	config, env := configWithWarning(t), map[string]string{"BILLING_TOKEN": "tok-7f3k9q2m"}
	fixture := write(t, "cases.yaml", "cases: [{name: a, call: {caller: bot, upstream: billing, method: GET, path: /a}, expect: {action: allow}}]")
	for name, c := range map[string]struct {
		args       []string
		strictCode int
	}{
		"serve":  {[]string{"serve", "--check"}, 2},
		"doctor": {[]string{"doctor", "--only", "configuration"}, 1},
		"test":   {[]string{"policy", "test", fixture}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := command(t, env, append(c.args, "--config", config)...)
			require.Zero(t, r.code, r.stderr.String())
			require.Contains(t, r.stdout.String()+r.stderr.String(), prefixWarning)
			r = command(t, env, append(c.args, "--config", config, "--strict")...)
			require.Equal(t, c.strictCode, r.code)
			require.Contains(t, r.stdout.String()+r.stderr.String(), prefixWarning)
			r = command(t, env, append(c.args, "--config", settings{keyless: true}.file(t), "--strict")...)
			require.Zero(t, r.code, r.stderr.String())
		})
	}
}

func TestADatabaseURLOfAnotherKindIsRefused(t *testing.T) {
	t.Parallel()
	config := settings{keyless: true}.file(t)
	for _, url := range []string{"jdbc:postgresql://127.0.0.1:1/x?password=canary", `"postgres://127.0.0.1:1/canary?sslmode=disable"`} {
		for _, args := range [][]string{{"serve", "--check", "--config", config}, {"policy", "backtest", config}, {"migrate"}} {
			r := command(t, map[string]string{"BILLING_TOKEN": "tok-7f3k9q2m", "DATABASE_URL": url}, args...)
			require.NotZero(t, r.code)
			require.Contains(t, r.stderr.String(), "not a Postgres URL")
			require.NotContains(t, r.stderr.String(), "canary")
		}
	}
}
