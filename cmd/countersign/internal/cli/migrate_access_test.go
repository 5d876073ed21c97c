package cli

import (
	"context"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
)

// privateServer is a Postgres server without Countersign's roles or databases. It is the superuser's URL.
type privateServer string

func newPrivateServer(t *testing.T, setup ...string) privateServer {
	t.Helper()
	cluster, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Stop(context.WithoutCancel(t.Context()))) })
	for _, sql := range setup {
		runSQL(t, cluster.URL().Reveal(), sql)
	}
	return privateServer(cluster.URL().Reveal())
}

// url is the URL of a database for a login whose password is "secret", or for the superuser if login is "".
func (s privateServer) url(t *testing.T, login, database string) string {
	t.Helper()
	u, err := url.Parse(string(s))
	require.NoError(t, err)
	if u.Path = "/" + database; login != "" {
		u.User = url.UserPassword(login, "secret")
	}
	return u.String()
}

func (s privateServer) migrate(t *testing.T, login, database string, flags ...string) string {
	t.Helper()
	r := command(t, nil, append([]string{"migrate", "--database-url", s.url(t, login, database)}, flags...)...)
	require.Equal(t, 0, r.code, r.stderr)
	return r.stderr.String()
}

func queryText(t *testing.T, database, sql string) (text string, err error) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	if err != nil {
		return "", err
	}
	defer conn.Close(context.WithoutCancel(t.Context())) //nolint:errcheck // the query is done
	return text, conn.QueryRow(t.Context(), sql).Scan(&text)
}

func requireText(t *testing.T, database, sql, want string) {
	t.Helper()
	got, err := queryText(t, database, sql)
	require.NoError(t, err, sql)
	require.Equal(t, want, got, sql)
}

const (
	serviceRoles = ` LOGIN PASSWORD 'secret' IN ROLE countersign_app, countersign_integrator, countersign_signer`
	countTickets = `SELECT count(*)::text FROM tickets`
	// releasedSchema is the schema of the last release that let every login connect.
	releasedSchema = 40
)

func TestE2EMigratePrintsTheSQLForMissingPrivileges(t *testing.T) {
	t.Parallel()
	const adminOwnsPublic = `ALTER SCHEMA public OWNER TO admin; REVOKE CREATE ON SCHEMA public FROM PUBLIC;`
	for name, c := range map[string]struct{ setup, prints string }{
		"an admin role owns public": {adminOwnsPublic, "GRANT USAGE, CREATE ON SCHEMA public TO migrator WITH GRANT OPTION;"},
		"no grant option on public": {adminOwnsPublic + `GRANT ALL ON SCHEMA public TO migrator`, "WITH GRANT OPTION;"},
		"no CREATEROLE":             {`ALTER ROLE migrator NOCREATEROLE`, "CREATE ROLE countersign_app NOLOGIN;"},
		"nothing at all":            {`ALTER ROLE migrator NOCREATEROLE; ALTER DATABASE a OWNER TO admin; DROP SCHEMA public`, "GRANT CREATE ON DATABASE a TO migrator;"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPrivateServer(t, `CREATE ROLE admin; CREATE ROLE migrator LOGIN CREATEROLE PASSWORD 'secret'`, `CREATE DATABASE a OWNER migrator`)
			admin := s.url(t, "", "a")
			runSQL(t, admin, c.setup)
			r := command(t, nil, "migrate", "--database-url", s.url(t, "migrator", "a"))
			require.Equal(t, exitFailed, r.code)
			_, sql, _ := strings.Cut(r.stderr.String(), "then migrate again:")
			require.Contains(t, sql, c.prints, r.stderr)
			requireText(t, admin, `SELECT count(*)::text FROM pg_stat_user_tables`, "0")

			runSQL(t, admin, sql)
			runSQL(t, admin, `CREATE ROLE gate LOGIN PASSWORD 'secret'`)
			s.migrate(t, "migrator", "a", "--login", "gate")
			runSQL(t, admin, `GRANT countersign_app TO gate`)
			requireText(t, s.url(t, "gate", "a"), countTickets, "0")
		})
	}
}

func TestE2EMigrateLeavesOtherObjectsAlone(t *testing.T) {
	t.Parallel()
	s := newPrivateServer(t, `CREATE ROLE shop LOGIN PASSWORD 'secret'`, `CREATE DATABASE a`)
	admin, shop := s.url(t, "", "a"), s.url(t, "shop", "a")
	runSQL(t, admin, `GRANT CREATE ON SCHEMA public TO shop`)
	runSQL(t, shop, `CREATE TABLE orders (id serial); CREATE VIEW open_orders AS TABLE orders; CREATE SEQUENCE invoices;
		CREATE TYPE size AS ENUM ('s'); CREATE FUNCTION total() RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE TABLE processes (id int)`)
	command(t, nil, "migrate", "--database-url", admin).requireRefused(t, exitFailed, "public.processes")
	runSQL(t, shop, `DROP TABLE processes`)

	const owned = `SELECT count(*)::text FROM pg_shdepend WHERE refobjid = 'shop'::regrole AND deptype = 'o'`
	before, err := queryText(t, shop, owned)
	require.NoError(t, err)
	s.migrate(t, "", "a")
	requireText(t, shop, owned, before)
	requireText(t, shop, `SELECT count(*)::text FROM orders`, "0")
}

func TestE2EMigrateKeepsOtherInstallationsOut(t *testing.T) {
	t.Parallel()
	s := newPrivateServer(t, `CREATE ROLE migrator LOGIN CREATEROLE PASSWORD 'secret'`, `CREATE DATABASE a OWNER migrator`, `CREATE DATABASE b`)
	_, _, err := pg.MigrateTo(t.Context(), s.url(t, "migrator", "a"), releasedSchema)
	require.NoError(t, err)
	runSQL(t, string(s), `CREATE ROLE gate_a`+serviceRoles+`; CREATE ROLE auditors IN ROLE countersign_auditor;
		CREATE ROLE auditor_a LOGIN PASSWORD 'secret' IN ROLE auditors; CREATE ROLE backup LOGIN PASSWORD 'secret' IN ROLE pg_read_all_data`)
	require.Contains(t, s.migrate(t, "migrator", "a"), "granted CONNECT on a to auditors, gate_a")

	runSQL(t, string(s), `CREATE ROLE gate_b`+serviceRoles)
	s.migrate(t, "", "b")
	s.migrate(t, "", "b", "--login", "gate_b")
	require.Empty(t, s.migrate(t, "migrator", "a"), "a second run admits no other login")
	for login, database := range map[string]string{"gate_b": "a", "gate_a": "b", "auditor_a": "b", "migrator": "b"} {
		_, err := queryText(t, s.url(t, login, database), countTickets)
		require.ErrorContains(t, err, "permission denied for database", login)
	}
	requireText(t, s.url(t, "gate_b", "b"), countTickets, "0")
	requireText(t, s.url(t, "backup", "a"), countTickets, "0")
	requireText(t, s.url(t, "auditor_a", "a"), `SELECT count(*)::text FROM audit.tickets`, "0")
	config := settings{}.file(t)
	serve(t, s.url(t, "gate_a", "a"), config).submit(t, map[string]any{"upstream": "billing", "method": "PUT", "path": "/customers/42"})

	runSQL(t, s.url(t, "", "a"), `CREATE ROLE reports; GRANT SELECT ON tickets TO reports; GRANT SELECT (body) ON calls TO PUBLIC`)
	out := command(t, servingEnv(s.url(t, "gate_a", "a")), "doctor", "--config", config, "--only", "database").stdout.String()
	require.Contains(t, out, "other logins with access: auditor_a (countersign_auditor), backup (pg_read_all_data), migrator (")
	require.Contains(t, out, "REVOKE ALL ON tickets FROM reports")
	require.Contains(t, out, "REVOKE ALL ON calls FROM PUBLIC")
	require.NotContains(t, out, "gate_b")
	out = command(t, servingEnv(s.url(t, "gate_b", "a")), "doctor", "--config", config, "--only", "database").stdout.String()
	require.Contains(t, out, "countersign migrate --login")
}

// With two existing installations, migrate cannot tell which login belongs to which.
func TestE2EMigrateLocksNoLoginOutOfTwoExistingInstallations(t *testing.T) {
	t.Parallel()
	s := newPrivateServer(t, `CREATE DATABASE a`, `CREATE DATABASE b`)
	for _, database := range []string{"a", "b"} {
		_, _, err := pg.MigrateTo(t.Context(), s.url(t, "", database), releasedSchema)
		require.NoError(t, err)
		runSQL(t, string(s), `CREATE ROLE gate_`+database+serviceRoles)
	}
	const warning = "the logins of other Countersign databases on this server (b) can read it"
	require.Contains(t, s.migrate(t, "", "a"), warning)
	doctor := command(t, servingEnv(s.url(t, "gate_a", "a")), "doctor", "--config", settings{}.file(t), "--only", "database")
	require.Contains(t, doctor.stdout.String(), warning)
	require.Contains(t, doctor.stdout.String(), "gate_b (countersign_app")

	require.Contains(t, s.migrate(t, "", "a", "--login", "gate_a"), "can read other Countersign databases on this server: b")
	requireText(t, s.url(t, "gate_a", "a"), countTickets, "0")
	_, err := queryText(t, s.url(t, "gate_b", "a"), countTickets)
	require.ErrorContains(t, err, "permission denied for database")
}

// printedRevokes returns the SQL in the warnings about other roles.
func printedRevokes(output string) (sql string) {
	for line := range strings.Lines(output) {
		_, statements, _ := strings.Cut(line, "run this as the login that migrates: ")
		sql += statements
	}
	return sql
}

func TestE2EMigrateAndDoctorPrintARevokeThatWorks(t *testing.T) {
	t.Parallel()
	const odd = `"Data  ""Team""; 100%s"`
	s := newPrivateServer(t, `CREATE ROLE migrator LOGIN CREATEROLE PASSWORD 'secret'; CREATE ROLE anon; CREATE ROLE "PUBLIC"; CREATE ROLE `+odd,
		`CREATE DATABASE a OWNER migrator`, `CREATE DATABASE fresh OWNER migrator`)
	admin := s.url(t, "", "a")
	migrator := s.url(t, "migrator", "a")
	for _, database := range []string{"a", "fresh"} {
		runSQL(t, s.url(t, "", database), `ALTER SCHEMA public OWNER TO migrator`)
	}
	require.NotContains(t, s.migrate(t, "migrator", "fresh"), "warning")

	for _, kind := range []string{"TABLES", "FUNCTIONS", "SEQUENCES"} { // as Supabase does
		runSQL(t, migrator, `ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON `+kind+` TO migrator, anon`)
	}
	runSQL(t, migrator, `CREATE TABLE orders (id int); CREATE FUNCTION total() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 1'`)
	require.Contains(t, s.migrate(t, "migrator", "a"), "warning: anon has privileges")
	runSQL(t, admin, `CREATE ROLE gate`+serviceRoles+`;
		GRANT EXECUTE ON FUNCTION prepare_months, audit.person TO PUBLIC;
		GRANT SELECT (body) ON calls TO "PUBLIC";
		ALTER DEFAULT PRIVILEGES FOR ROLE countersign_owner GRANT SELECT ON TABLES TO anon;
		ALTER DEFAULT PRIVILEGES FOR ROLE countersign_owner IN SCHEMA public GRANT SELECT ON TABLES TO `+odd+`;
		GRANT SELECT ON tickets, audit.tickets TO `+odd+` WITH GRANT OPTION;
		SET ROLE `+odd+`; GRANT SELECT ON tickets TO PUBLIC`)
	doctor := func() string {
		return command(t, servingEnv(s.url(t, "gate", "a")), "doctor", "--config", settings{}.file(t), "--only", "database").stdout.String()
	}
	sql := printedRevokes(s.migrate(t, "migrator", "a", "--login", "gate"))
	require.Equal(t, sql, printedRevokes(doctor()))

	runSQL(t, migrator, sql)
	runSQL(t, admin, `SELECT prepare_months(12)`)
	requireText(t, admin, `SELECT string_agg(pg_describe_object(classid, objid, objsubid), ', ' ORDER BY objid) FROM pg_shdepend
		WHERE refobjid IN ('anon'::regrole, '"PUBLIC"'::regrole, '`+odd+`'::regrole) AND classid IN ('pg_class'::regclass, 'pg_proc'::regclass)`,
		"table orders, function total()")
	requireText(t, admin, `SELECT string_agg(proname, ', ') FROM pg_proc WHERE prosecdef AND has_function_privilege('anon', oid, 'EXECUTE')`, "total")
	requireText(t, admin, `SELECT has_table_privilege('anon', 'tickets', 'SELECT, UPDATE')::text`, "false")
	require.Empty(t, s.migrate(t, "migrator", "a"))
	require.NotContains(t, doctor(), "REVOKE")
	serve(t, s.url(t, "gate", "a"), settings{}.file(t)).submit(t, map[string]any{"upstream": "billing", "method": "PUT", "path": "/customers/42"})
}
