package tickets

import (
	"context"

	"countersign/approvals"
	"countersign/db/internal/pg"
)

// Summaries returns the [approvals.Ticket.ShownSummary] of those tickets that have one, by id.
//
// Deprecated: Countersign no longer calls this method. Use [Store.Outlines].
func (s *Store) Summaries(ctx context.Context, ids []string) (map[string]approvals.Summary, error) {
	found, err := pg.All(ctx, s.pool, "read summaries", s.scanListed, `SELECT`+rowColumns+From+`WHERE t.id = ANY($1) AND t.summary IS NOT NULL`, ids)
	out := make(map[string]approvals.Summary, len(found))
	for _, t := range found {
		out[t.ID] = t.ShownSummary()
	}
	return out, err
}
