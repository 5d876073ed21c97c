package tickets

import (
	"context"

	"countersign/approvals"
)

// OpenAtStage lists a caller's open tickets that wait at one stage of a rule, oldest first. It loads the same fields as
// [Store.Outlines].
func (s *Store) OpenAtStage(ctx context.Context, caller, rule string, stage, limit int) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "list tickets at a stage", fromOpenTickets+`
		AND t.caller = $1 AND t.stage = $3 AND coalesce(t.amended_plan, c.plan) ->> 'rule' = $2
		ORDER BY t.created_at, t.id LIMIT $4`, caller, rule, stage, limit)
}
