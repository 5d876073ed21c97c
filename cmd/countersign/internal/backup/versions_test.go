package backup_test

import (
	"context"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/backup"
	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/db/pg"
	"countersign/test/harness"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

// oddSettings change how a server writes names, bytes, times and text.
const oddSettings = `bytea_output=escape quote_all_identifiers=on standard_conforming_strings=off DateStyle=German IntervalStyle=sql_standard
	TimeZone=Asia/Kathmandu client_encoding=LATIN1 extra_float_digits=-5 search_path=nowhere`

// provider adds what a managed service does, and what only its own superuser may restore.
const provider = `CREATE ROLE provider_admin; GRANT EXECUTE ON FUNCTION pg_replication_origin_advance TO provider_admin;
	GRANT SELECT ON pg_config TO provider_admin; GRANT USAGE ON SCHEMA information_schema TO provider_admin;
	CREATE EXTENSION pg_buffercache; GRANT SELECT ON pg_buffercache TO provider_admin;
	CREATE SCHEMA provider; CREATE TABLE provider.settings AS SELECT 1 AS n;
	ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO provider_admin`

func run(t *testing.T, address, sql string) (lastValue string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // the statements are done
	results, err := conn.PgConn().Exec(t.Context(), sql).ReadAll()
	require.NoError(t, err, sql)
	if rows := results[len(results)-1].Rows; len(rows) > 0 {
		return string(rows[0][0])
	}
	return ""
}

func startServer(t *testing.T, programs string) *url.URL {
	t.Helper()
	dir := t.TempDir()
	for _, d := range []string{filepath.Dir(dir), dir} {
		require.NoError(t, os.Chmod(d, 0o755)) //nolint:gosec // Postgres may run as another user
	}
	pg, err := embedded.Start(t.Context(), embedded.Config{
		Dir: dir, Fast: true, Throwaway: true, Logger: slog.New(slog.DiscardHandler),
		Getenv: func(name string) string { return map[string]string{"EMBEDDED_PG_BIN": programs}[name] },
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pg.Stop(context.WithoutCancel(t.Context()))) })
	address, err := url.Parse(pg.URL.Reveal())
	require.NoError(t, err)
	return address
}

func makeOdd(t *testing.T, server *url.URL) {
	t.Helper()
	var sql string
	for setting := range strings.FieldsSeq(oddSettings) {
		sql += "ALTER ROLE ALL SET " + strings.Replace(setting, "=", " = '", 1) + "';"
	}
	run(t, server.String(), sql)
}

func address(t *testing.T, server *url.URL, login, database string) backup.Address {
	t.Helper()
	u := *server
	u.Path = "/" + database
	if login != "" {
		u.User = url.UserPassword(login, "secret")
	}
	parsed, err := backup.ParseAddress(u.String())
	require.NoError(t, err)
	return parsed
}

// Both servers are Postgres 15 with odd settings, and only the tools of 17 are installed. The second server's
// administrator is no superuser.
func TestE2ECheckedBackupRestoresElsewhere(t *testing.T) {
	t.Parallel()
	postgres15, postgres17 := harness.PostgresPrograms(t, 15), harness.PostgresPrograms(t, 17)
	source, target, file := startServer(t, postgres15), startServer(t, postgres15), filepath.Join(t.TempDir(), "b.dump")
	_, _, err := pg.Migrate(t.Context(), source.String())
	require.NoError(t, err)
	run(t, source.String(), provider+`; INSERT INTO encryption_keys VALUES ('\x005c27220a', '\x005c27220aff41');
		INSERT INTO audit_continuations VALUES ('a', E'Zoë — 日本\n\\.\n' || repeat('x', 200000), '2026-03-04 05:06:07.000008Z')`)
	run(t, target.String(), `CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`)
	const stored = `SET client_encoding = 'UTF8'; SELECT md5(note) || extract(epoch FROM at) FROM public.audit_continuations`
	want := run(t, source.String(), stored)
	makeOdd(t, source)
	makeOdd(t, target)

	from := backup.Database{Service: address(t, source, "", "countersign"), Admin: address(t, source, "", "countersign")}
	_, err = from.Write(t.Context(), file)
	require.ErrorContains(t, err, "pg_dump with pg_restore of Postgres 15 or newer was not found")
	from.ProgramDirs = []string{postgres17}
	written, err := from.Write(t.Context(), file)
	require.NoError(t, err)
	require.Equal(t, 17, written.NeedsTools)
	require.Equal(t, [][]byte{[]byte("\x00\\'\"\n\xffA")}, written.KeyTests)

	accept := func(backup.Contents) error { return nil }
	to := backup.Database{Service: address(t, target, "gate", "shop"), Admin: address(t, target, "admin", "postgres"), ProgramDirs: []string{postgres15}}
	_, err = to.Restore(t.Context(), file, false, accept)
	require.ErrorContains(t, err, "pg_restore of Postgres 17 or newer was not found")
	to.ProgramDirs = []string{postgres15, postgres17}
	restored, err := to.Restore(t.Context(), file, false, accept)
	require.NoError(t, err)
	notes := strings.Join(restored.Notes, "\n")
	require.Contains(t, notes, "left out EXTENSION pg_buffercache")
	require.NotContains(t, notes, "pg_replication_origin_advance")

	target.Path = "/shop"
	require.Equal(t, want, run(t, target.String(), stored))
	const objects = `SET quote_all_identifiers = off; SET search_path = public; SELECT string_agg(oid::regclass::text || relkind::text, ' ' ORDER BY oid::regclass::text)
		FROM pg_class WHERE relowner::regrole::text LIKE 'countersign%' AND relnamespace <> 'pg_toast'::regnamespace AND relkind <> 'i'`
	require.Equal(t, run(t, source.String(), objects), run(t, target.String(), objects))
}
