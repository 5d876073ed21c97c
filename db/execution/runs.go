package execution

import (
	"context"
	"fmt"

	"countersign/approvals"
	"countersign/db/pg"
)

// isRun is the SQL condition that the call c is that of a run. A run has no upstream, and takes no slot of its caller.
const isRun = `(c.method = '` + approvals.RunMethod + `')`

// outage is how long no worker must have sent a heartbeat for the service to count as down. A run outlasts a shorter gap.
const outage = approvals.RunTimeout / 2

// excuseRuns records a heartbeat for each started run, if no worker has sent one within $1.
const excuseRuns = `INSERT INTO run_heartbeats (ticket_id, heartbeat_at)
	SELECT t.id, clock_timestamp() FROM tickets t WHERE t.state = 'executing' AND t.claimed_by IS NOT NULL AND t.claimed_by = 'run:' || t.id
		AND NOT EXISTS (SELECT FROM workers w WHERE ` + WorkerAlive + `) ORDER BY t.id
	ON CONFLICT (ticket_id) DO UPDATE SET heartbeat_at = excluded.heartbeat_at`

// RunAlive returns the SQL condition that the claim of ticket t is a run's, whose last heartbeat is more recent than
// [approvals.RunTimeout] and a grace period. grace is an SQL interval.
func RunAlive(grace string) string {
	return fmt.Sprintf(`(t.claimed_by = 'run:' || t.id AND clock_timestamp() - interval '%d seconds' - %s::interval <
		coalesce((SELECT heartbeat_at FROM run_heartbeats WHERE ticket_id = t.id), t.execution_started_at))`, int(approvals.RunTimeout.Seconds()), grace)
}

// RunHeartbeat records that the process that started a run is alive. It also deletes the rows of runs that ended long ago.
func (s *Store) RunHeartbeat(ctx context.Context, id string) error {
	_, err := s.pool.Exec(ctx, `WITH old AS (DELETE FROM run_heartbeats WHERE ticket_id IN (
			SELECT ticket_id FROM run_heartbeats WHERE heartbeat_at < statement_timestamp() - interval '1 hour' AND ticket_id <> $1 FOR UPDATE SKIP LOCKED))
		INSERT INTO run_heartbeats (ticket_id, heartbeat_at) VALUES ($1, clock_timestamp())
		ON CONFLICT (ticket_id) DO UPDATE SET heartbeat_at = excluded.heartbeat_at`, id)
	return pg.Classify(err)
}
