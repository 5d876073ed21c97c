package tickets

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/pg"
)

// Summaries returns the [approvals.Ticket.ShownSummary] of those tickets that have one, by id.
//
// Deprecated: Countersign no longer calls this method. Use [Store.Outlines].
func (s *Store) Summaries(ctx context.Context, ids []string) (map[string]approvals.Summary, error) {
	rows, err := s.pool.Query(ctx, `SELECT`+listColumns+From+`WHERE t.id = ANY($1) AND t.summary IS NOT NULL`, ids)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read summaries: %w", err))
	}
	found, err := pgx.CollectRows(rows, s.scanListed)
	out := make(map[string]approvals.Summary, len(found))
	for _, t := range found {
		out[t.ID] = t.ShownSummary()
	}
	return out, pg.Classify(err)
}
