package db_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/migrations"
)

func TestE2EMigrateRefusesWhileAnOlderProcessRuns(t *testing.T) {
	t.Parallel()
	const released = 82
	url := dbtest.Empty(t)
	migrateTo(t, url, released, 0, released)
	conn := superuser(t, url)
	run := func(sql string) {
		_, err := conn.Exec(t.Context(), sql)
		require.NoError(t, err)
	}

	run(`INSERT INTO processes (id, host, pid, version, works, config) VALUES ('prc_' || md5(''), 'gate-1', 7, '0.12.0', false, 'c')`)
	_, _, err := pg.Migrate(t.Context(), url)
	require.ErrorContains(t, err, "an older release is still running on gate-1 (pid 7)")

	run(`UPDATE processes SET seen_at = seen_at - interval '31 seconds'`)
	run(`INSERT INTO workers (id, heartbeat_at) VALUES ('draining', now() + interval '1 minute')`)
	_, _, err = pg.Migrate(t.Context(), url)
	require.ErrorContains(t, err, "an older release is still running", "the first refusal left no dirty mark")

	run(`DELETE FROM workers`)
	migrateTo(t, url, migrations.Latest, released, migrations.Latest)
}
