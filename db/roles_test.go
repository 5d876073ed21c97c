package db_test

import (
	"context"
	"flag"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/migrations"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

// may is what each role can do with each table and view, by whatever way. Verbs in brackets
// are for some columns only.
const may = `SELECT format('%s  %s: %s', rpad(format('%s.%s', n.nspname, c.relname), 28), substr(r.role, 13), string_agg(CASE
		WHEN has_table_privilege(r.role, c.oid, v.verb) THEN v.verb ELSE '(' || v.verb || ')' END, ' ' ORDER BY v.place)) AS line
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace AND n.nspname IN ('public', 'audit'),
		unnest(ARRAY['countersign_app', 'countersign_integrator', 'countersign_signer', 'countersign_auditor', 'countersign_shredder', 'countersign_views']) AS r(role),
		unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'REFERENCES', 'TRIGGER']) WITH ORDINALITY AS v(verb, place)
	WHERE c.relkind IN ('r', 'p', 'v') AND c.relname !~ '^river' AND (has_table_privilege(r.role, c.oid, v.verb)
		OR v.verb IN ('SELECT', 'INSERT', 'UPDATE', 'REFERENCES') AND has_any_column_privilege(r.role, c.oid, v.verb))
	GROUP BY n.nspname, c.relname, r.role ORDER BY n.nspname, c.relname, r.role`

// This test tries each statement on each table as each role. All that is not listed must be refused. Review a new line
// before you run -update.
func TestEachRoleMayDoWhatIsListedAndNoMore(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	for _, row := range rowsOf(t, superuser(t, dbtest.Database(t)), may) {
		got.WriteString(row["line"].(string) + "\n") //nolint:forcetypeassert // text
	}
	golden := filepath.Join("testdata", "privileges.txt")
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o750))
		require.NoError(t, os.WriteFile(golden, []byte(got.String()), 0o600))
	}
	want, err := os.ReadFile(golden) //nolint:gosec // our own file
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}

// An attacker who controls one part of the service cannot forge the others' records.
func TestNoRoleCanDoTheWorkOfAnother(t *testing.T) {
	t.Parallel()
	f := setup(t)
	lived(t, f.store)
	const (
		addsEvents   = `INSERT INTO audit_events SELECT * FROM audit_events`
		addsNotes    = `INSERT INTO service_events (stream, type, actor_kind, actor_name, actor_via) VALUES ('s', 't', '', '', '')`
		changesState = `UPDATE tickets SET version = version + 1`
		signs        = `INSERT INTO audit_checkpoints (size, prev_size, root, note) VALUES (1, 0, '', '')`
		certifies    = `INSERT INTO audit_keys (key_id, public, certificate) VALUES ('k', 'p', 'c')`
		enters       = `INSERT INTO audit_leaves VALUES (0, 's', 1, '')`
		hashes       = `UPDATE audit_tiles SET hashes = ''`
		destroys     = `DELETE FROM ticket_keys`
		reads        = `SELECT body FROM calls`
	)
	for role, cannot := range map[string][]string{
		"app":        {signs, certifies, enters, hashes, destroys, `DELETE FROM audit_pending`, `DELETE FROM tickets`},
		"integrator": {addsEvents, addsNotes, changesState, signs, certifies, destroys, reads, `SELECT 1 FROM ticket_keys`, `DELETE FROM audit_leaves`},
		"signer":     {addsEvents, addsNotes, changesState, enters, hashes, destroys, reads, `SELECT 1 FROM audit_events`, `DELETE FROM audit_checkpoints`},
		"shredder":   {addsEvents, addsNotes, changesState, signs, certifies, enters, hashes, reads, `UPDATE ticket_keys SET key = ''`, `SELECT 1 FROM results`},
		"auditor":    {addsEvents, addsNotes, changesState, signs, certifies, enters, hashes, destroys, reads, `SELECT 1 FROM tickets`, `SELECT 1 FROM audit_events`},
	} {
		conn := asRole(t, f.url, "countersign_"+role)
		for _, sql := range cannot {
			refused(t, conn, insufficientPrivilege, sql)
		}
		for _, other := range []string{"app", "integrator", "signer", "shredder", "auditor", "owner", "views"} {
			if other != role {
				refused(t, conn, insufficientPrivilege, `SET ROLE countersign_`+other)
			}
		}
		for _, table := range []string{"audit_events", "service_events", "audit_checkpoints", "tickets"} {
			refused(t, conn, insufficientPrivilege, `ALTER TABLE `+table+` DISABLE TRIGGER ALL`)
			refused(t, conn, insufficientPrivilege, `TRUNCATE `+table+` CASCADE`)
		}
	}
}

// ownedByLogins lists our objects whose owner can log in.
const ownedByLogins = `SELECT * FROM (
	SELECT c.oid::regclass::text AS name, relowner AS owner FROM pg_class c WHERE relnamespace IN ('public'::regnamespace, 'audit'::regnamespace)
	UNION ALL SELECT p.oid::regprocedure::text, proowner FROM pg_proc p WHERE pronamespace IN ('public'::regnamespace, 'audit'::regnamespace)
	UNION ALL SELECT t.oid::regtype::text, typowner FROM pg_type t WHERE typnamespace IN ('public'::regnamespace, 'audit'::regnamespace)
	UNION ALL SELECT nspname, nspowner FROM pg_namespace WHERE nspname = 'audit'
) x JOIN pg_roles r ON r.oid = owner WHERE rolcanlogin OR rolsuper`

// TestE2EMigrationNeedsOnlyTheDocumentedPrivileges migrates as a login that is no superuser, on a server that has none of the roles yet: from
// Postgres 16 on it makes a difference who has made them.
func TestE2EMigrationNeedsOnlyTheDocumentedPrivileges(t *testing.T) {
	t.Parallel()
	cluster, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Stop(context.WithoutCancel(t.Context()))) })
	super := cluster.URL().Reveal()
	conn := superuser(t, super)
	name := pgx.Identifier{rowsOf(t, conn, `SELECT current_database()::text AS name`)[0]["name"].(string)}.Sanitize() //nolint:forcetypeassert // text
	exec(t, conn, `CREATE ROLE migrator LOGIN CREATEROLE PASSWORD 'secret'`)
	exec(t, conn, `ALTER DATABASE `+name+` OWNER TO migrator`)
	migrator, err := url.Parse(super)
	require.NoError(t, err)
	migrator.User = url.UserPassword("migrator", "secret")
	migrateTo(t, migrator.String(), 21, 0, 21) // and on from there, when everything has its owner
	migrateTo(t, migrator.String(), migrations.Latest, 21, migrations.Latest)
	require.Empty(t, rowsOf(t, conn, ownedByLogins))
	require.Equal(t, without(schemaOf(t, dbtest.Database(t)), "^public grant"), without(schemaOf(t, super), "^public grant"))
	lived(t, dbtest.Store(t, dbtest.PoolOf(t, super), &dbtest.Outbox{}))
}

func TestTheLoginOfAnEmbeddedDatabaseOwnsNothing(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.Empty(t, rowsOf(t, superuser(t, f.url), ownedByLogins))
	url, err := pg.ServiceLogin(t.Context(), f.url)
	require.NoError(t, err)
	pool := dbtest.PoolOf(t, url)
	store := dbtest.Store(t, pool, f.outbox)
	id := lived(t, store)
	x, err := store.Advance(t.Context(), tickets.Ref{ID: id}, verbs["Shred"].do)
	require.NoError(t, err, "whoever tries the product can destroy data")
	require.NotZero(t, x.ShreddedAt)
	requireChain(t, store, id)
	conn := superuser(t, url) // as it comes in, before it acts as anybody
	require.NotEmpty(t, rowsOf(t, conn, `SELECT * FROM audit.tickets`), "whoever tries the product can look")
	for _, role := range []string{"app", "integrator", "signer", "shredder", "auditor"} {
		exec(t, conn, `SET ROLE countersign_`+role)
	}
	exec(t, conn, `RESET ROLE`)
	for _, sql := range []string{
		`UPDATE audit_events SET seq = seq`, `DELETE FROM tickets`, `ALTER TABLE audit_events DISABLE TRIGGER ALL`, `SET session_replication_role = replica`,
		`SET ROLE countersign_owner`, `SET ROLE countersign_views`, `SET ROLE countersign_test`, `CREATE TABLE x (id int)`, `CREATE ROLE x`,
	} {
		refused(t, conn, insufficientPrivilege, sql)
	}
}
