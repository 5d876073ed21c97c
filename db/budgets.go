package db

import (
	"context"

	"countersign/approvals"
	"countersign/db/budgets"
)

// BudgetsUsed returns what a caller has used of the budgets of some plans, by rule. Every plan must have a budget.
func (s *Store) BudgetsUsed(ctx context.Context, caller string, plans []approvals.Plan) (map[string]string, error) {
	return budgets.Used(ctx, s.pool, caller, plans)
}
