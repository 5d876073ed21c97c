package reports

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// UpstreamHealth is how the latest calls to an upstream ended.
type UpstreamHealth struct {
	Upstream string
	// Calls counts the calls that ended, and Faults those that got a status of 500 or more, or no response.
	Calls, Faults int64
	// LastTicket is the call that ended last, at LastAt. LastFault is its status or its error code if it was a fault,
	// and otherwise "".
	LastTicket, LastFault string
	LastAt                time.Time
}

// UpstreamsHealth summarizes the calls among the given number of newest tickets. An upstream without any is left out.
func (s *Store) UpstreamsHealth(ctx context.Context, newest int) ([]UpstreamHealth, error) {
	rows, _ := s.pool.Query(ctx, `SELECT DISTINCT ON (upstream) upstream, count(*) OVER w, count(fault) OVER w, id, coalesce(fault, ''), finished_at
		FROM (SELECT c.upstream, t.id, t.finished_at, CASE WHEN (t.result->>'status')::int >= 500 AND t.state = 'failed' THEN 'HTTP ' || (t.result->>'status')
				WHEN t.result IS NULL THEN coalesce(nullif(t.problem->>'code', 'resolved_as_failed'), 'no_answer') END AS fault
			FROM (SELECT id, state, finished_at, result, problem FROM tickets ORDER BY id DESC LIMIT $1) t JOIN calls c ON c.ticket_id = t.id
			WHERE t.state IN ('succeeded', 'outcome_unknown') OR t.state = 'failed' -- but not one that the gate itself stopped
				AND (t.result IS NOT NULL OR t.problem->>'code' LIKE 'upstream%' OR t.problem->>'code' IN ('credential_unavailable', 'resolved_as_failed'))) x
		WINDOW w AS (PARTITION BY upstream) ORDER BY upstream, finished_at DESC`, newest) // CollectRows returns the error
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[UpstreamHealth])
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read the latest calls to upstreams: %w", err))
	}
	return out, nil
}
