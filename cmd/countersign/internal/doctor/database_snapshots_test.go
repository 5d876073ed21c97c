package doctor

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

func connect(t *testing.T, where, sql string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), where)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	_, err = conn.Exec(t.Context(), sql)
	require.NoError(t, err)
	return conn
}

// login returns the URL of a new login, which does not see when another login's transaction began.
func login(t *testing.T, where, role string) string {
	t.Helper()
	name := "login_" + strings.ToLower(rand.Text())
	connect(t, where, `CREATE ROLE `+name+` LOGIN PASSWORD 'secret' IN ROLE `+role)
	u, err := url.Parse(where)
	require.NoError(t, err)
	u.User = url.UserPassword(name, "secret")
	return u.String()
}

func snapshotReport(t *testing.T, primary, server *pgxpool.Pool) string {
	t.Helper()
	var out strings.Builder
	(&doctor{reporter: reporter{out: &out, json: true}}).checkSnapshots(t.Context(), primary, server)
	return out.String()
}

const (
	holdSnapshot = `SET application_name = 'reports'; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class`
	aMinuteLater = `INSERT INTO audit_checkpoints VALUES (1, 0, sha256(''), '', now() - interval '61 seconds')`
)

// ownServer returns a migrated database on a server where no other test has transactions.
func ownServer(t *testing.T) (cluster *dbtest.Cluster, where string) {
	t.Helper()
	cluster, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Stop(context.WithoutCancel(t.Context()))) })
	_, _, err = pg.Migrate(t.Context(), cluster.URL().Reveal())
	require.NoError(t, err)
	return cluster, cluster.URL().Reveal()
}

func TestE2EForgottenTransactionsAreNamed(t *testing.T) {
	t.Parallel()
	_, where := ownServer(t)
	pool := dbtest.PoolOf(t, login(t, where, "countersign_app"))
	connect(t, where, `CREATE DATABASE shop`)
	shop := where + "&dbname=shop"
	auditor := connect(t, login(t, where, "countersign_auditor"), holdSnapshot)
	connect(t, shop, holdSnapshot) // it holds back nothing in another database
	connect(t, where, `SELECT pg_current_xact_id()`)
	writer := connect(t, shop, `BEGIN; CREATE TABLE orders ()`)
	require.Empty(t, snapshotReport(t, pool, pool), "while they are young")

	connect(t, where, aMinuteLater)
	report := snapshotReport(t, pool, pool)
	require.Regexp(t, fmt.Sprintf(`session %d \(.*reports.*slows every ticket`, auditor.PgConn().PID()), report)
	require.Regexp(t, fmt.Sprintf(`session %d \(.*shop.*/v1/events`, writer.PgConn().PID()), report)

	for _, conn := range []*pgx.Conn{auditor, writer} {
		_, err := conn.Exec(t.Context(), `COMMIT`)
		require.NoError(t, err)
	}
	require.Empty(t, snapshotReport(t, pool, pool))
}

func TestE2EASnapshotOnAReplicaIsNamed(t *testing.T) {
	t.Parallel()
	for name, slot := range map[string]string{"the replica ": "", "the replica of the slot ": "reads"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster, where := ownServer(t)
			service := login(t, where, "countersign_app")
			connect(t, where, `SELECT pg_create_physical_replication_slot('reads', true)`)
			replica, err := cluster.Standby(t.Context())
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, replica.Stop(context.WithoutCancel(t.Context()))) })
			for _, setting := range []string{"hot_standby_feedback = on", "wal_receiver_status_interval = 1", "primary_slot_name = '" + slot + "'"} {
				connect(t, replica.URL().Reveal(), `ALTER SYSTEM SET `+setting)
			}
			connect(t, replica.URL().Reveal(), `SELECT pg_reload_conf()`)
			pool := dbtest.PoolOf(t, service)
			onReplica := fmt.Sprintf("%s&port=%d", service, connect(t, replica.URL().Reveal(), `SELECT`).Config().Port)
			standby, err := pg.Open(t.Context(), pg.PoolConfig{URL: onReplica, Standby: true})
			require.NoError(t, err)
			t.Cleanup(standby.Close)

			forgotten := connect(t, replica.URL().Reveal(), holdSnapshot)
			connect(t, where, aMinuteLater)
			session := fmt.Sprintf("session %d (", forgotten.PgConn().PID())
			dbtest.Eventually(t, "the replica and its session are named", func() bool {
				return strings.Contains(snapshotReport(t, pool, pool), name+`\"`) && strings.Contains(snapshotReport(t, pool, standby), session)
			})
			_, err = forgotten.Exec(t.Context(), `COMMIT`)
			require.NoError(t, err)
			dbtest.Eventually(t, "nothing is named", func() bool { return snapshotReport(t, pool, pool)+snapshotReport(t, pool, standby) == "" })
		})
	}
}
