package execution

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// WorkerAlive is the SQL condition that worker w sent a heartbeat within $1, by the database's clock. It suits reports
// and estimates, but must not be used to release a worker's claims. A heartbeat further in the future was sent before
// the clock was set back.
const WorkerAlive = `w.heartbeat_at BETWEEN clock_timestamp() - $1::interval AND clock_timestamp() + $1::interval`

// Heartbeat records that a worker is alive, even one that was dismissed. A worker keeps its claims until it is retired
// or dismissed. The first heartbeat after an outage also counts for every run, because runs could not send their own.
func (s *Store) Heartbeat(ctx context.Context, worker string) error {
	_, err := s.pool.Exec(ctx, `WITH runs AS (`+excuseRuns+`) INSERT INTO workers (id) VALUES ($2)
		ON CONFLICT (id) DO UPDATE SET heartbeat_at = clock_timestamp()`, outage, worker)
	return pg.Classify(err)
}

// Beat is the latest heartbeat of a worker. At identifies the heartbeat. Age is measured by the database's clock, so it
// can be wrong or negative if that clock was adjusted.
type Beat struct {
	Worker string
	At     time.Time
	Age    time.Duration
}

// Heartbeats lists the latest heartbeat of each worker that is neither retired nor dismissed.
func (s *Store) Heartbeats(ctx context.Context) ([]Beat, error) {
	return pg.All(ctx, s.pool, "list heartbeats", pgx.RowToStructByPos[Beat], `SELECT id, heartbeat_at, clock_timestamp() - heartbeat_at FROM workers ORDER BY id`)
}

// Dismiss deletes a worker that stopped sending heartbeats, so that the sweepers release its claims. If last is not its
// latest heartbeat, Dismiss does nothing and returns false.
func (s *Store) Dismiss(ctx context.Context, last Beat) (dismissed bool, err error) {
	tag, err := s.pool.Exec(ctx, `DELETE FROM workers WHERE id = $1 AND heartbeat_at = $2`, last.Worker, last.At)
	return tag.RowsAffected() > 0, pg.Classify(err)
}

// Retire deletes a worker that shut down cleanly.
func (s *Store) Retire(ctx context.Context, worker string) error {
	_, err := s.pool.Exec(ctx, `DELETE FROM workers WHERE id = $1`, worker)
	return pg.Classify(err)
}
