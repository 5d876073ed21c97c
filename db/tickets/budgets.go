package tickets

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
)

// This file counts calls against the budgets of allow rules.
//
// Each counted call is a row of budget_uses, written in the transaction that opens its ticket. A row has the running
// total of its budget, so the amount used in a window takes two index lookups however many calls it has. The row of a
// withdrawn call stays in the totals, and is subtracted.

// budgetKey identifies one caller's budget. A rule that changes between sum and calls starts a new one.
type budgetKey struct{ caller, rule, counts string }

func budgetKeyOf(caller string, b approvals.Budget) budgetKey {
	if b.Sum == "" {
		return budgetKey{caller, b.Rule, "calls"}
	}
	return budgetKey{caller, b.Rule, "sum"}
}

// balance is the state of one budget.
type balance struct {
	// total is the running total of the latest use, and last its time.
	total string
	last  time.Time
	// used is the amount used, by length of the window. Lengths differ only during a reload.
	used map[time.Duration]string
}

type balances map[budgetKey]*balance

const readBalance = `SELECT coalesce(latest.total, 0)::text, coalesce(latest.at, 'epoch'),
		trim_scale(coalesce(latest.total - earliest.total + earliest.amount - withdrawn.amount, 0))::text
	FROM (SELECT coalesce(sum(amount), 0) AS amount FROM budget_uses WHERE caller = $1 AND rule = $2 AND counts = $3
		AND at > statement_timestamp() - $4::interval AND withdrawn) withdrawn
	LEFT JOIN (SELECT total, at FROM budget_uses WHERE caller = $1 AND rule = $2 AND counts = $3 ORDER BY at DESC LIMIT 1) latest ON true
	LEFT JOIN (SELECT total, amount FROM budget_uses WHERE caller = $1 AND rule = $2 AND counts = $3
		AND at > statement_timestamp() - $4::interval ORDER BY at LIMIT 1) earliest ON true`

// queueRead queues the query for one budget, unless it is queued already.
func (all balances) queueRead(queue func(string, ...any) *pgx.QueuedQuery, caller string, b approvals.Budget) {
	k := budgetKeyOf(caller, b)
	if all[k] == nil {
		all[k] = &balance{used: make(map[time.Duration]string)}
	}
	one := all[k]
	if _, queued := one.used[b.Per]; queued {
		return
	}
	one.used[b.Per] = ""
	queue(readBalance, k.caller, k.rule, k.counts, b.Per).QueryRow(func(row pgx.Row) error {
		var used string
		err := row.Scan(&one.total, &one.last, &used)
		one.used[b.Per] = used
		return err
	})
}

// BudgetsUsed returns what a caller has used of the budgets of some plans, by rule. Every plan must have a budget. It
// takes no lock.
func (s *Store) BudgetsUsed(ctx context.Context, caller string, plans []approvals.Plan) (map[string]string, error) {
	out, all := make(map[string]string), make(balances)
	if len(plans) == 0 {
		return out, nil
	}
	var batch pgx.Batch
	for _, plan := range plans {
		all.queueRead(batch.Queue, caller, *plan.Budget)
	}
	if err := s.pool.SendBatch(ctx, &batch).Close(); err != nil {
		return nil, pg.Classify(fmt.Errorf("read budgets: %w", err))
	}
	for _, plan := range plans {
		out[plan.Rule] = all[budgetKeyOf(caller, *plan.Budget)].used[plan.Budget.Per]
	}
	return out, nil
}

// ChooseByBudget is the [PlanChooser] for budgets. It gives each new ticket the first budgeted plan that covers its
// call, and counts the call. A lock per caller makes the count exact across processes.
func ChooseByBudget(ctx context.Context, tx *Tx, openings []*Opening) error {
	openings = slices.DeleteFunc(openings, func(o *Opening) bool { return len(o.Request.Candidates) == 0 })
	if len(openings) == 0 {
		return nil
	}
	all, now, err := lockBalances(ctx, tx, openings)
	if err != nil {
		return fmt.Errorf("read budgets: %w", err)
	}
	for _, o := range openings {
		o.Now = now
		if err := all.choose(tx, o); err != nil {
			return err
		}
	}
	return nil
}

// lockBalances locks the callers in order, and then reads their budgets and the clock.
func lockBalances(ctx context.Context, tx *Tx, openings []*Opening) (all balances, now time.Time, err error) {
	var callers []string
	for _, o := range openings {
		callers = append(callers, o.Request.Submission.Caller)
	}
	slices.Sort(callers)
	tx.Queue(`SELECT pg_advisory_xact_lock(hashtextextended('budget ' || c, 0)) FROM unnest($1::text[]) AS u(c)`, slices.Compact(callers))
	all = make(balances)
	for _, o := range openings {
		for _, plan := range o.Request.Candidates {
			all.queueRead(tx.Queue, o.Request.Submission.Caller, *plan.Budget)
		}
	}
	// The clock is read last, so no window above starts later than that of a new use.
	tx.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error { return row.Scan(&now) })
	err = tx.Flush(ctx)
	return all, now.UTC(), err
}

func (all balances) choose(tx *Tx, o *Opening) (err error) {
	s := o.Request.Submission
	plan := approvals.ChooseBudget(o.Request.Candidates, o.Request.Plan, func(b approvals.Budget) string {
		return all[budgetKeyOf(s.Caller, b)].used[b.Per]
	})
	switch {
	case plan.Budget != nil:
		all.count(tx, s, *plan.Budget, o.Now)
		plan.Budget, s.Summary = plan.Budget.Commit(s.Call.Key), o.Request.Summaries[plan.Rule]
	case o.Chosen.Plan().Action == "":
		return nil // the next rule cannot be met, so the submit is refused
	}
	o.Chosen, err = approvals.Accept(s, plan, o.Request.Directory)
	return err
}

// count records a use. Uses of one budget get increasing times, even if the clock goes back.
func (all balances) count(tx *Tx, s approvals.Submission, b approvals.Budget, now time.Time) {
	k := budgetKeyOf(s.Caller, b)
	one := all[k]
	one.last = one.last.Add(time.Microsecond)
	if now.After(one.last) {
		one.last = now
	}
	one.total = b.Add(one.total)
	for per, used := range one.used {
		one.used[per] = b.Add(used)
	}
	tx.Queue(`INSERT INTO budget_uses (ticket_id, caller, rule, counts, at, amount, total, expires_at)
		VALUES ($1, $2, $3, $4, $5, $6::text::numeric, $7::text::numeric, $8)`,
		s.ID, k.caller, k.rule, k.counts, one.last, b.Amount, one.total, one.last.Add(b.Per))
}

// WithdrawFromBudget gives the amount of a withdrawn call back to its budget. It must run for every transition.
func WithdrawFromBudget(_ context.Context, tx *Tx, c *Change) error {
	if t := c.Transition.Ticket; t.Plan.Budget != nil && t.Withdrawn() && !c.Before.Done() {
		tx.Queue(`UPDATE budget_uses SET withdrawn = true WHERE ticket_id = $1`, t.ID)
	}
	return nil
}
