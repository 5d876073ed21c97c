package tickets

import (
	"context"

	"countersign/approvals"
)

// Outlines reads tickets by id, and omits those that do not exist. The tickets include their decisions, but not the
// headers and bodies of their calls.
func (s *Store) Outlines(ctx context.Context, ids []string) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "read tickets without their calls", From+`WHERE t.id = ANY ($1) ORDER BY t.id`, ids)
}
