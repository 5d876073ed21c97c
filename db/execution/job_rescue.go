package execution

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
	"countersign/db/riversql"
)

// Claim is a ticket held by a worker.
type Claim struct {
	TicketID string
	Epoch    int64
}

// Orphans lists claims whose worker was retired or dismissed, or never sent a heartbeat.
func (s *Store) Orphans(ctx context.Context, limit int) ([]Claim, error) {
	return pg.All(ctx, s.pool, "list orphans", pgx.RowToStructByPos[Claim], `SELECT t.id, t.epoch FROM tickets t LEFT JOIN workers w ON w.id = t.claimed_by
		WHERE t.state IN ('approved', 'executing') AND t.claimed_by IS NOT NULL AND w.id IS NULL AND NOT `+RunAlive("'0'")+`
		ORDER BY t.updated_at LIMIT $1`, limit)
}

// ClaimsOf lists the claims a worker holds.
func (s *Store) ClaimsOf(ctx context.Context, worker string) ([]Claim, error) {
	return pg.All(ctx, s.pool, "list claims", pgx.RowToStructByPos[Claim], `SELECT id, epoch FROM tickets
		WHERE state IN ('approved', 'executing') AND claimed_by = $1 ORDER BY updated_at`, worker)
}

// RescueJobs requeues running jobs and returns their number. It takes all jobs whose worker is gone, and jobs of the
// given kinds that have run for more than longest, whose result was never recorded. The attempt still counts, so a job
// that crashes its process is eventually discarded.
func (s *Store) RescueJobs(ctx context.Context, longest time.Duration, kinds []string) (int64, error) {
	tag, err := s.pool.Exec(ctx, riversql.RescueJobs, longest, kinds)
	return tag.RowsAffected(), pg.Classify(err)
}

// StrayJobs lists the running jobs that a worker took more than lease ago.
func (s *Store) StrayJobs(ctx context.Context, worker string, lease time.Duration) ([]int64, error) {
	rows, err := s.pool.Query(ctx, riversql.StrayJobs, worker, lease)
	if err != nil {
		return nil, pg.Classify(err)
	}
	out, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	return out, pg.Classify(err)
}

// ReturnJobs requeues jobs from [Store.StrayJobs] that the worker is not working on. As in RescueJobs, the attempt
// still counts.
func (s *Store) ReturnJobs(ctx context.Context, worker string, lease time.Duration, ids []int64) error {
	_, err := s.pool.Exec(ctx, riversql.ReturnJobs, worker, lease, ids)
	return pg.Classify(err)
}

// Promote gives normal priority to low-priority jobs of a queue that have waited longer than after, so that a heavy
// caller does not starve. It moves up to limit jobs, longest waiting first, to the end of the queue.
func (s *Store) Promote(ctx context.Context, queue string, after time.Duration, limit int) error {
	_, err := s.pool.Exec(ctx, riversql.PromoteJobs, queue, after, limit)
	return pg.Classify(err)
}

// Exclusively runs f under a database-wide lock with this name. If another process holds the lock, it returns nil at
// once. If ctx has a deadline, Postgres releases the lock soon after it, so a stalled process cannot keep it.
func (s *Store) Exclusively(ctx context.Context, name string, f func(context.Context) error) error {
	return pg.Exclusively(ctx, s.pool, name, f)
}
