package jobs_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river/riverdriver"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivertype"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/jobs"
)

// River's plans are generic, and as a rule made while there are next to no jobs.
func TestRiverReplansItsFetchAfterABacklog(t *testing.T) {
	t.Parallel()
	c := jobs.RiverPool()
	c.URL, c.MaxConns = dbtest.Fresh(t), 1
	owner, err := pgx.Connect(t.Context(), c.URL)
	require.NoError(t, err)
	defer owner.Close(t.Context()) //nolint:errcheck // the test is over
	run := func(sql string) {
		_, err := owner.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	run(`ALTER TABLE river_job SET (autovacuum_enabled = off)`)
	run(`VACUUM ANALYZE river_job`)
	pool, err := pg.Open(t.Context(), c)
	require.NoError(t, err)
	defer pool.Close()
	reads := func() int {
		const read = `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'river_job'`
		tx, err := pool.Begin(t.Context())
		require.NoError(t, err)
		defer tx.Rollback(t.Context()) //nolint:errcheck // the backlog is to stay
		var before, after int
		require.NoError(t, tx.QueryRow(t.Context(), read).Scan(&before))
		fetchAndComplete(t, tx)
		require.NoError(t, tx.QueryRow(t.Context(), read).Scan(&after))
		return after - before
	}
	reads()
	run(`INSERT INTO river_job (kind, queue, args, max_attempts) SELECT 'execute', 'execute', '{}', 1 FROM generate_series(1, 5000)`)
	dbtest.Eventually(t, "ten jobs to be found without reading all", func() bool { return reads() < 100 })
}

func fetchAndComplete(t *testing.T, tx pgx.Tx) {
	t.Helper()
	river := riverpgxv5.New(nil).UnwrapExecutor(tx)
	_, err := river.JobGetAvailable(t.Context(), &riverdriver.JobGetAvailableParams{ClientID: "w", Queue: "execute", MaxToLock: 10, MaxAttemptedBy: 10})
	require.NoError(t, err)
	_, err = river.JobSetStateIfRunningMany(t.Context(), &riverdriver.JobSetStateIfRunningManyParams{
		ID: []int64{1}, State: []rivertype.JobState{rivertype.JobStateCompleted}, FinalizedAt: []*time.Time{new(time.Unix(1, 0))},
		Attempt: []*int{nil}, ErrData: [][]byte{nil}, MetadataDoMerge: []bool{false}, MetadataUpdates: [][]byte{nil}, ScheduledAt: []*time.Time{nil},
	})
	require.NoError(t, err)
}
