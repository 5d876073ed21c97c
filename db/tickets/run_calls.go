package tickets

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
)

// No event links a run with a call that it does not cover, such as a denied one. The table run_calls does.

var insertRunCalls = pg.NewBulk(`INSERT INTO run_calls ($names) SELECT * FROM $rows ON CONFLICT DO NOTHING`,
	`run_id text, ticket_id text, allowed_read boolean, shown boolean`)

// queueRunCalls links the tickets that submits have opened or joined with their runs.
func queueRunCalls(tx *Tx, submits []*submission) {
	for _, p := range submits {
		if p.req.Run != "" && p.res.Ticket.ID != "" {
			tx.AddRow(insertRunCalls, p.req.Run, p.res.Ticket.ID, p.req.AllowedRead, p.req.AllowedRead)
		}
	}
}

// JoinRun links a run with a ticket that its key has got without a submit.
func (s *Store) JoinRun(ctx context.Context, run, ticket string) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO run_calls (run_id, ticket_id) VALUES ($1, $2) ON CONFLICT DO NOTHING`, run, ticket)
	return pg.Classify(err)
}

// RunCalls returns the ids of the tickets that a run has opened or joined. Unless among is nil, it returns only those.
func (s *Store) RunCalls(ctx context.Context, run string, among []string) ([]string, error) {
	if among == nil {
		return pg.QueryIDs(ctx, s.pool, `SELECT ticket_id FROM run_calls WHERE run_id = $1`, run)
	}
	return pg.QueryIDs(ctx, s.pool, `SELECT ticket_id FROM run_calls WHERE run_id = $1 AND ticket_id = ANY ($2)`, run, among)
}

// RunFailures counts the calls of a started run that have ended without success, by state. It leaves out cancelled calls,
// because the run may have replaced them. Once the run has ended, it also counts those that still wait, as pending. It
// returns nil for any other ticket, without a query. A success that a finding has disproved counts as failed.
func (s *Store) RunFailures(ctx context.Context, t approvals.Ticket) (map[approvals.State]int, error) {
	if t.Plan.Run == nil || !t.OwnsGrant() {
		return nil, nil
	}
	rows, _ := s.pool.Query(ctx, `SELECT CASE WHEN finished_at IS NULL THEN 'pending' WHEN state = 'succeeded' THEN 'failed' ELSE state END, count(*) FROM tickets t
		WHERE id = ANY (ARRAY(`+grantUses+` UNION SELECT ticket_id COLLATE "default" FROM run_calls WHERE run_id = $1 AND NOT allowed_read))
		AND (`+pg.UnindexedState+` IN ('denied', 'failed', 'expired', 'outcome_unknown')
			OR `+pg.UnindexedState+` = 'succeeded' AND `+pg.Finding+`->>'outcome' = 'failed'
			OR $2 AND `+pg.UnindexedState+` IN ('pending', 'needs_info', 'approved')) GROUP BY 1`, t.ID, t.Done()) // ForEachRow returns the error
	counts := make(map[approvals.State]int)
	var state approvals.State
	var n int
	if _, err := pgx.ForEachRow(rows, []any{&state, &n}, func() error { counts[state] = n; return nil }); err != nil {
		return nil, pg.Classify(fmt.Errorf("count the failed calls of run %s: %w", t.ID, err))
	}
	return counts, nil
}

// TakeRunsWithNewCounts returns the runs whose [Store.RunFailures] may have changed since the last time.
func (s *Store) TakeRunsWithNewCounts(ctx context.Context) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `WITH ended AS (
			SELECT r.run_id, r.ticket_id, (SELECT state FROM tickets WHERE id = r.ticket_id) = 'succeeded' AS succeeded FROM run_calls r
			WHERE NOT r.shown AND (SELECT finished_at IS NULL FROM tickets WHERE id = r.ticket_id) IS NOT true FOR UPDATE OF r SKIP LOCKED
		), marked AS (UPDATE run_calls SET shown = true WHERE (run_id, ticket_id) IN (SELECT run_id, ticket_id FROM ended))
		SELECT DISTINCT run_id FROM ended WHERE NOT succeeded OR (SELECT finished_at IS NOT NULL FROM tickets WHERE id = run_id)`)
}
