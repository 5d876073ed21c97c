package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
)

// revised writes a configuration whose version the history shows by its revision.
func revised(t *testing.T, revision string) string {
	t.Helper()
	return settings{more: "revision: " + revision + "\n"}.file(t)
}

// historyReader runs the commands of the history with a login.
type historyReader struct {
	t        *testing.T
	database string
}

func (h historyReader) run(args ...string) *running {
	return command(h.t, nil, append([]string{"policy"}, append(args, "--database-url", h.database)...)...)
}

// now returns the database's time, for --at.
func (h historyReader) now() string {
	conn, err := pgx.Connect(h.t.Context(), h.database)
	require.NoError(h.t, err)
	defer conn.Close(h.t.Context()) //nolint:errcheck // only read
	var now time.Time
	require.NoError(h.t, conn.QueryRow(h.t.Context(), `SELECT clock_timestamp()`).Scan(&now))
	return now.UTC().Format(time.RFC3339Nano)
}

// entries returns the revision of each entry, or "not known", newest first.
func (h historyReader) entries() string {
	var out []string
	for _, m := range regexp.MustCompile(`(?m)^\S+  (?:version \w+, revision (\w+)|(not known))`).FindAllStringSubmatch(h.run("history").stdout.String(), -1) {
		out = append(out, m[1]+m[2])
	}
	return strings.Join(out, ", ")
}

func (h historyReader) awaitEntries(want string) {
	h.t.Helper()
	dbtest.Eventually(h.t, "the history has "+want, func() bool { return h.entries() == want })
}

func (h historyReader) requireRevision(at, revision string) {
	h.t.Helper()
	r := h.run("approvers", "--at="+at)
	require.Equal(h.t, 0, r.code, r.stderr)
	require.Contains(h.t, r.stdout.String(), "revision "+revision+" was in force")
}

func (h historyReader) requireNoVersion(at, says string) {
	h.t.Helper()
	for _, r := range []*running{h.run("approvers", "--at="+at), h.run("approvers", "--at="+at, "--csv")} {
		r.requireRefused(h.t, exitFailed, says)
		require.Empty(h.t, r.stdout.String())
		require.NotContains(h.t, r.stderr.String(), "version ")
	}
}

func TestE2EHistoryDropsTheVersionOfAProcessThatStopped(t *testing.T) {
	t.Parallel()
	h := historyReader{t, dbtest.Database(t)}
	old, other := revised(t, "old"), revised(t, "old")
	first, second := serve(t, h.database, old), serve(t, h.database, other, "--no-workers")
	text, err := os.ReadFile(revised(t, "new"))
	require.NoError(t, err)
	replace(t, other, string(text))
	h.awaitEntries("new, old")
	both := h.now()
	stopService(t, second.running)
	require.Equal(t, "old, new, old", h.entries())
	h.requireRevision("", "old")
	h.requireRevision(both, "new")

	stopService(t, first.running)
	down := h.now()
	require.Contains(t, h.run("approvers").stdout.String(), "No process is known to be running.")
	serve(t, h.database, old)
	h.requireNoVersion(down, "no process is known to have run")
	require.Equal(t, "old, new, old", h.entries(), "a restart is no entry")
}

func TestE2EHistoryDropsTheVersionOfAKilledProcess(t *testing.T) {
	t.Parallel()
	h := historyReader{t, dbtest.Database(t)}
	serve(t, h.database, revised(t, "old"))
	killed, cmd := process(t, binary(t, ""), h.database, revised(t, "new"))
	h.awaitEntries("new, old")
	require.NoError(t, cmd.Process.Kill())
	<-killed.done
	runSQL(t, h.database, `SELECT pg_sleep(0.01)`) // a version counts for at least a millisecond
	after := h.now()
	runSQL(t, h.database, `UPDATE processes SET seen_at = seen_at - interval '1 minute' WHERE NOT id IN (SELECT id FROM processes ORDER BY started_at LIMIT 1)`)
	h.requireRevision(after, "old")
	requireNoted(t, h.database, "config.unloaded", "last_seen")
	h.requireRevision(after, "old")
	require.Equal(t, "old, new, old", h.entries())
}

func TestE2EHistoryDoesNotKnowWhatRestoresLost(t *testing.T) {
	t.Parallel()
	h, config := historyReader{t, dbtest.Database(t)}, revised(t, "kept")
	var kept, lost []string
	want := "kept"
	for range 2 {
		env := servingEnv(h.database)
		env["COUNTERSIGN_CONFIG"], env["PATH"] = config, os.Getenv("PATH")
		dump := filepath.Join(t.TempDir(), "b.dump")
		s := serve(t, h.database, config)
		kept = append(kept, h.now())
		s.submit(t, allowedRead) // its event shows that the service ran until now
		succeeds(t, env, "backup", "--out", dump)
		other := serve(t, h.database, revised(t, "lost"))
		lost = append(lost, h.now())
		stopService(t, other.running)
		stopService(t, s.running)

		server := newPrivateServer(t, `CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`)
		h.database = server.url(t, "shop_gate", "shop")
		env["DATABASE_URL"], env["MIGRATE_DATABASE_URL"] = h.database, server.url(t, "admin", "postgres")
		succeeds(t, env, "restore", dump)
		h.requireNoVersion(lost[len(lost)-1], "not known")
		h.requireNoVersion("", "not known")
		require.Equal(t, "not known, "+want, h.entries(), "before the service starts")

		s = serve(t, h.database, config)
		kept = append(kept, h.now())
		succeeds(t, env, "audit", "continue", "--reason", "restored")
		stopService(t, s.running)
		want = "kept, not known, " + want
		runSQL(t, server.url(t, "", "shop"), `CREATE ROLE vera LOGIN PASSWORD 'secret' IN ROLE countersign_auditor; GRANT CONNECT ON DATABASE shop TO vera`)
		for _, reader := range []historyReader{h, {t, server.url(t, "vera", "shop")}} {
			require.Equal(t, want, reader.entries())
			for _, at := range kept {
				reader.requireRevision(at, "kept")
			}
			for _, at := range lost {
				reader.requireNoVersion(at, "not known")
			}
		}
	}
}

func TestE2EHistoryDoesNotKnowWhatARecoveryLostIfItIsToldLate(t *testing.T) {
	t.Parallel()
	h, config := historyReader{t, dbtest.Database(t)}, revised(t, "kept")
	s := serve(t, h.database, config)
	before := h.now()
	stopService(t, s.running)
	recovered := dbtest.Copy(t, h.database)
	s = serve(t, h.database, revised(t, "lost"))
	lost := h.now()
	stopService(t, s.running)

	h.database = recovered
	stopService(t, serve(t, h.database, config).running)
	serve(t, h.database, config)
	after := h.now()
	succeeds(t, servingEnv(h.database), "restore", "--config", config, "--in-place", "--reason", "recovered")
	requireNoted(t, h.database, "config.reloaded", "restore_stop")
	h.requireNoVersion(lost, "not known")
	h.requireRevision(before, "kept")
	h.requireRevision(after, "kept")
	require.Equal(t, "kept, not known, kept", h.entries())
}

func TestE2EHistoryDoesNotKnowWhatARunningServiceLost(t *testing.T) {
	t.Parallel()
	database, platform := recoverablePostgres(t)
	_, _, err := pg.Migrate(t.Context(), database)
	require.NoError(t, err)
	ask := func(step string) {
		resp, err := http.Get(platform + step) //nolint:noctx // a server of the test
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
	}
	h := historyReader{t, database}
	s := serve(t, database, publishing(t, settings{more: "revision: kept\n"}, filepath.Join(t.TempDir(), "checkpoints.txt")))
	before := h.now()
	s.submit(t, allowedRead) // its event shows that the service ran until now
	ask("/target")
	other := serve(t, database, revised(t, "lost"), "--no-workers")
	lost := h.now()
	stopService(t, other.running)
	pool := dbtest.PoolOf(t, database)
	dbtest.Eventually(t, "a checkpoint has the lost events", func() (done bool) {
		return pool.QueryRow(t.Context(), `SELECT NOT EXISTS (SELECT FROM audit_pending)
			AND (SELECT size FROM audit_publications WHERE sink = 'acknowledged') = (SELECT count(*) FROM audit_leaves)`).Scan(&done) == nil && done
	})
	ask("/recover")
	requireNoted(t, database, "config.reloaded", "restore_stop")
	h.requireRevision(before, "kept")
	h.requireNoVersion(lost, "not known")
	h.requireRevision("", "kept")
	require.Equal(t, "kept, not known, kept", h.entries())
}
