package tickets

import (
	"context"

	"countersign/approvals"
)

// Outlines reads tickets by id, with the same fields as [Store.OpenNaming]. It omits those that do not exist.
func (s *Store) Outlines(ctx context.Context, ids []string) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "read tickets without their calls", From+`WHERE t.id = ANY ($1) ORDER BY t.id`, ids)
}
