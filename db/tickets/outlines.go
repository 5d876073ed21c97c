package tickets

import (
	"context"

	"countersign/approvals"
	"countersign/db/pg"
)

// Outlines reads tickets by id, and omits those that do not exist. The tickets include their decisions, but not the
// headers and bodies of their calls.
func (s *Store) Outlines(ctx context.Context, ids []string) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "read tickets without their calls", From+`WHERE t.id = ANY ($1) ORDER BY t.id`, ids)
}

// FirstWithin returns the first of some ids whose calls have at most a number of bytes together. It returns at least one.
func (s *Store) FirstWithin(ctx context.Context, ids []string, bytes int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT id FROM (
		SELECT id, n, sum((SELECT octet_length(body) + coalesce(octet_length(sealed), 0) FROM calls WHERE ticket_id = w.id)) OVER (ORDER BY n) AS total
		FROM unnest($1::text[]) WITH ORDINALITY AS w (id, n)) sizes WHERE n = 1 OR total <= $2 ORDER BY n`, ids, bytes)
}
