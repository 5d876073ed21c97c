package cli

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
)

// likeAurora makes pg_current_wal_lsn() fail in one database, with the error of Aurora PostgreSQL.
const likeAurora = `ALTER FUNCTION pg_catalog.pg_current_wal_lsn() RENAME TO replaced_wal_lsn;
	CREATE FUNCTION pg_catalog.pg_current_wal_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS $$ BEGIN
		RAISE EXCEPTION 'wal_level must be set to ''logical''' USING ERRCODE = '55000';
	END $$`

func runSQL(t *testing.T, database, sql string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer conn.Close(context.WithoutCancel(t.Context())) //nolint:errcheck // the statement is done
	_, err = conn.Exec(t.Context(), sql)
	require.NoError(t, err, sql)
}

// staleBackup is a backup in which a call is still approved, although it has been sent since.
type staleBackup struct {
	url, live, config, file, ticket string
	calls                           <-chan recorded
}

// newStaleBackup runs setup on a new database, takes the backup, and then sends the call.
func newStaleBackup(t *testing.T, setup string) staleBackup {
	t.Helper()
	up, calls := recorder(t, http.StatusOK)
	b := staleBackup{live: dbtest.Empty(t), file: filepath.Join(t.TempDir(), "checkpoints.txt"), calls: calls}
	b.config = publishing(t, settings{upstream: up}, b.file)
	runSQL(t, b.live, setup)
	_, _, err := pg.Migrate(t.Context(), b.live)
	require.NoError(t, err)
	run := func(work func(served), args ...string) {
		s := serve(t, b.live, b.config, args...)
		work(s)
		s.stop()
		require.Equal(t, 0, s.end(t, startLimit), s.stderr)
	}
	run(func(served) {}) // signs the first checkpoint
	run(func(s served) {
		b.ticket = s.submit(t, map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"})
	}, "--no-workers")
	b.url = dbtest.Copy(t, b.live)
	run(func(s served) {
		arrival(t, calls, "the upstream call")
		s.state(t, b.ticket, "succeeded")
	})
	return b
}

func (b staleBackup) requireReady(t *testing.T, s served, fields ...string) {
	t.Helper()
	for _, field := range fields {
		dbtest.Eventually(t, "/readyz has "+field, func() bool {
			require.Empty(t, b.calls, "the call was sent twice")
			return strings.Contains(string(s.get(t, "/readyz").body), field)
		})
	}
}

func TestE2ERestoreOnAuroraDoesNotRepeatACall(t *testing.T) {
	t.Parallel()
	b := newStaleBackup(t, likeAurora)
	s := serve(t, b.url, b.config)
	b.requireReady(t, s, `"audit_log":"held"`, `"calls":"log_held"`)
	r := command(t, servingEnv(b.url), "audit", "continue", "--config", b.config, "--reason", "restored")
	require.Equal(t, 0, r.code, r.stderr)
	s.state(t, b.ticket, "outcome_unknown")
	require.Empty(t, b.calls)
}

func TestE2ERestoreStopsCallsWhenTheStopCannotBeRecorded(t *testing.T) {
	t.Parallel()
	b := newStaleBackup(t, "")
	runSQL(t, b.url, `REVOKE INSERT, UPDATE ON audit_status FROM countersign_signer`)
	s := serve(t, b.url, b.config)
	other := serve(t, b.url, b.config, "--no-workers")
	b.requireReady(t, s, `"audit_log":"stopped"`, `"calls":"log_unseen"`)
	b.requireReady(t, other, `"audit_log":"stopped"`, `"calls":"log_unseen"`)
	require.Contains(t, s.stderr.String(), "permission denied for table audit_status")
	doctor := command(t, servingEnv(b.url), "doctor", "--config", b.config, "--only", "database")
	require.Contains(t, doctor.stdout.String(), "cannot record the hold")

	runSQL(t, b.url, `GRANT INSERT, UPDATE ON audit_status TO countersign_signer`)
	b.requireReady(t, s, `"audit_log":"held"`)
	r := command(t, servingEnv(b.url), "audit", "continue", "--config", b.config, "--reason", "restored")
	require.Equal(t, 0, r.code, r.stderr)
	s.state(t, b.ticket, "outcome_unknown")
	b.requireReady(t, s, `"audit_log":"ok"`, `"calls":"made"`)
}

func TestE2EDoctorComparesTheDatabaseWithPublishedCheckpoints(t *testing.T) {
	t.Parallel()
	b := newStaleBackup(t, "")
	doctor := func(database string, code int, says string) {
		t.Helper()
		r := command(t, servingEnv(database), "doctor", "--config", b.config, "--deep", "--only", "database")
		require.Equal(t, code, r.code, r.stdout)
		require.Contains(t, r.stdout.String(), says)
	}
	doctor(b.live, 0, "the audit log contains the last published checkpoint")
	doctor(b.url, exitFailed, "the database is older than that checkpoint")
	require.NoError(t, os.Remove(b.file))
	doctor(b.live, 0, "the database was not compared with published checkpoints")
}

// A signer that could never write its status leaves checkpoints and no row in audit_status.
func TestE2ECallsWaitWhenASignedLogHasNoStatus(t *testing.T) {
	t.Parallel()
	b := newStaleBackup(t, "")
	runSQL(t, b.url, `DELETE FROM audit_status`)
	b.requireReady(t, serve(t, b.url, b.config, "--no-workers"), `"calls":"log_unseen"`)
}

func TestE2EDoctorSaysThatAuroraHidesTheStandbysLag(t *testing.T) {
	t.Parallel()
	database := dbtest.Empty(t)
	runSQL(t, database, likeAurora)
	_, _, err := pg.Migrate(t.Context(), database)
	require.NoError(t, err)
	env := servingEnv(database)
	env["READ_DATABASE_URL"] = database
	r := command(t, env, "doctor", "--config", settings{}.file(t), "--only", "database")
	require.Equal(t, 0, r.code, r.stdout)
	require.Contains(t, r.stdout.String(), "does not report its WAL position")
}
