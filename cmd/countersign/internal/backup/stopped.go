package backup

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// MaxListed bounds the list of what a restore has stopped.
const MaxListed = 1000

// Stopped is a ticket of a backup that could still lead to a call.
type Stopped struct {
	ID string
	// Kind is open, approved, scheduled, executing, run or grant.
	Kind                   string
	Upstream, Method, Path string
	// Total counts all such tickets, including those beyond MaxListed.
	Total int
}

// listStopped lists the unfinished tickets and the grants, oldest first. The schema may be an earlier release's.
func listStopped(ctx context.Context, tx pgx.Tx) ([]Stopped, error) {
	var hasGrants bool
	if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'public.tickets'::regclass AND attname = 'grant_state')`).Scan(&hasGrants); err != nil {
		return nil, err
	}
	grant := "false"
	if hasGrants {
		grant = `t.grant_state->>'id' = t.id AND t.grant_state->'ended' IS NULL`
	}
	rows, err := tx.Query(ctx, `SELECT t.id, kind, c.upstream, c.method, c.path, count(*) OVER () FROM (
			SELECT t.id, CASE WHEN t.state IN ('pending', 'needs_info') THEN 'open' WHEN c.method = 'RUN' THEN 'run'
				WHEN t.state = 'approved' AND c.not_before > now() THEN 'scheduled' ELSE t.state END
			FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE t.finished_at IS NULL
			UNION ALL SELECT t.id, 'grant' FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE c.method <> 'RUN' AND `+grant+`
		) t (id, kind) JOIN calls c ON c.ticket_id = t.id ORDER BY t.id, kind LIMIT $1`, MaxListed)
	if err != nil {
		return nil, fmt.Errorf("list the unfinished tickets: %w", err)
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Stopped])
}
