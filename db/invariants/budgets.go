package invariants

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/reports"
)

// budgetUse reads a ticket's use of its budget. It returns the amount, what was used before it in the window $4,
// whether its running total includes the previous use, and whether it was withdrawn. Totals that include every use cannot
// understate a window.
const budgetUse = `SELECT u.amount::text, (u.total - u.amount - earliest.total + earliest.amount - withdrawn.amount)::text,
		u.total >= u.amount + coalesce(previous.total, 0), u.withdrawn
	FROM budget_uses u
	CROSS JOIN LATERAL (SELECT coalesce(sum(amount), 0) AS amount FROM budget_uses w WHERE (w.caller, w.rule, w.counts) = (u.caller, u.rule, u.counts)
		AND w.at > u.at - $4::interval AND w.at < u.at AND w.withdrawn) withdrawn
	CROSS JOIN LATERAL (SELECT total, amount FROM budget_uses w WHERE (w.caller, w.rule, w.counts) = (u.caller, u.rule, u.counts)
		AND w.at > u.at - $4::interval ORDER BY w.at LIMIT 1) earliest
	LEFT JOIN LATERAL (SELECT total FROM budget_uses w WHERE (w.caller, w.rule, w.counts) = (u.caller, u.rule, u.counts)
		AND w.at < u.at ORDER BY w.at DESC LIMIT 1) previous ON true
	WHERE u.ticket_id = $1 AND u.caller = $2 AND u.rule = $3 AND (u.counts = 'sum') = $5`

// budget checks that a ticket which a budget allowed was counted with its signed amount, and stayed within the limit.
// Uses are deleted after their window, so only recent tickets must have one.
func (x *checker) budget(ctx context.Context, tx pgx.Tx, trail reports.Trail) error {
	t := trail.Ticket
	if t.Plan.Budget == nil {
		return nil
	}
	b := *t.Plan.Budget
	var used string
	var chained, withdrawn bool
	err := tx.QueryRow(ctx, budgetUse, t.ID, t.Caller, b.Rule, b.Per, b.Sum != "").Scan(&b.Amount, &used, &chained, &withdrawn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return x.uncounted(ctx, tx, t)
	case err != nil:
		return err
	case !t.Call.Key.IsZero() && b.Commit(t.Call.Key).Commitment != b.Commitment:
		x.found(Edited, t.ID, "the budget of rule %q counted another amount than the ticket's", b.Rule)
	case withdrawn && !t.Withdrawn():
		x.found(Edited, t.ID, "the budget of rule %q leaves it out, although it was not withdrawn", b.Rule)
	case !chained:
		x.found(Edited, t.ID, "the running total of the budget of rule %q leaves out a call", b.Rule)
	case !b.Covers(used):
		x.found(audit.Unapproved, t.ID, "rule %q allowed it beyond the budget of %s", b.Rule, b)
	}
	return nil
}

// uncounted reports a ticket without a use, unless its window has passed.
func (x *checker) uncounted(ctx context.Context, tx pgx.Tx, t approvals.Ticket) error {
	var recent bool
	if err := tx.QueryRow(ctx, `SELECT $1::timestamptz > now()`, t.CreatedAt.Add(t.Plan.Budget.Per)).Scan(&recent); err != nil {
		return err
	}
	if recent {
		x.found(audit.Unapproved, t.ID, "rule %q allowed it, but its budget did not count it", t.Plan.Budget.Rule)
	}
	return nil
}
