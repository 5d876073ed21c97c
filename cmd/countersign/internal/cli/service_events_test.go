package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/execution"
)

// requireNoted waits for an event of the service itself that has some words in its data.
func requireNoted(t *testing.T, url, typ string, words ...string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // going away
	dbtest.Eventually(t, "an event "+typ+" with "+strings.Join(words, ", "), func() bool {
		var there bool
		err := conn.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM service_events WHERE type = $1
			AND NOT EXISTS (SELECT FROM unnest($2::text[]) word WHERE strpos(data::text, word) = 0))`, typ, words).Scan(&there)
		return err == nil && there
	})
}

func TestE2EServiceEventsAreAudited(t *testing.T) {
	t.Parallel()
	url := dbtest.Database(t)
	policy := written{upstream: nowhere, origin: nowhere, slack: workspace(t).BaseURL()}
	path := write(t, "countersign.yaml", policy.yaml())
	s := serve(t, url, path)
	requireNoted(t, url, "process.started", `"workers"`)
	requireNoted(t, url, "config.loaded", `countersign.yaml`)
	requireNoted(t, url, "keys.changed", `"added": ["caller `)
	processes, err := execution.Processes(t.Context(), dbtest.PoolOf(t, url))
	require.NoError(t, err)
	require.Len(t, processes, 1)
	require.Equal(t, os.Getpid(), processes[0].PID)
	require.Len(t, processes[0].Config, 64)
	s.hangUp()
	requireNoted(t, url, "config.reloaded", "SIGHUP", "no policy changes")
	replace(t, path, "rules: [")
	s.hangUp()
	requireNoted(t, url, "config.refused", `"problems": 1`)
	replace(t, path, policy.yaml()) // the log is verified with the keys that it names
}

func TestE2EDoctorRunIsAudited(t *testing.T) {
	t.Parallel()
	url, env := exporting(t)
	command(t, env, "doctor", "--only", "database")
	requireNoted(t, url, "doctor.run", `"ok"`)
}

func TestE2ERetainCommandDeletesOldTickets(t *testing.T) {
	t.Parallel()
	url, env := exporting(t)
	for _, c := range []struct{ args, says string }{
		{"--dry-run", "0 tickets from before 2025-01-01 would be deleted (dry run)"},
		{"", "0 tickets from before 2025-01-01 are deleted; the log keeps the hashes of their events"},
		{"", "tickets from before 2025-01-01 were deleted earlier; there is nothing to do"},
		{"--json", `"due":false`},
	} {
		r := command(t, env, append([]string{"audit", "retain", "--before", "2025-01-01"}, strings.Fields(c.args)...)...)
		require.Equal(t, 0, r.code, r.stderr)
		require.Contains(t, r.stdout.String(), c.says)
	}
	requireNoted(t, url, "audit.retained", "2025-01-01T00:00:00Z")
	command(t, env, "audit", "retain", "--before", "2025-02-10").requireRefused(t, exitFailed, "only whole months")
	command(t, env, "audit", "retain", "--before", "soon").requireRefused(t, exitUsage, "--before")
	command(t, nil, "audit", "retain", "--before", "2025-01-01").requireRefused(t, exitUsage, "--config")
}
