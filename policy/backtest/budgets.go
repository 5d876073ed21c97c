package backtest

import (
	"cmp"
	"math/big"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
)

// options are the plans that a policy may give a call: those with a budget, and the one after them.
type options struct {
	budgeted []approvals.Plan
	next     approvals.Plan
}

// budgetedCall is a call whose plan depends on earlier calls. Calls arrive in any order, so it waits for the report.
type budgetedCall struct {
	recorded      Recorded
	before, after options
}

// settleBudgets replays the waiting calls in the order of their submission.
func (b *Comparison) settleBudgets() {
	slices.SortFunc(b.budgeted, func(x, y *budgetedCall) int {
		return cmp.Or(x.recorded.CreatedAt.Compare(y.recorded.CreatedAt), strings.Compare(x.recorded.TicketID, y.recorded.TicketID))
	})
	for _, c := range b.budgeted {
		b.addPlans(c.recorded, b.usedBefore.choose(c.recorded, c.before), b.usedAfter.choose(c.recorded, c.after))
	}
	b.budgeted = nil
}

// windows holds the recent uses of each budget, by caller and rule.
type windows map[[2]string]*window

type window struct {
	uses  []use
	total big.Rat
}

type use struct {
	at     time.Time
	amount *big.Rat
}

// choose returns a call's plan, and counts the call if a budget covers it.
func (all windows) choose(r Recorded, o options) approvals.Plan {
	plan := approvals.ChooseBudget(o.budgeted, o.next, func(b approvals.Budget) string {
		return all.of(r.Caller, b.Rule).usedSince(r.CreatedAt.Add(-b.Per))
	})
	if len(o.budgeted) > 0 && plan.Budget != nil {
		w := all.of(r.Caller, plan.Rule)
		amount, _ := new(big.Rat).SetString(plan.Budget.Amount) // the budget covers it, so it is a number
		w.uses = append(w.uses, use{r.CreatedAt, amount})
		w.total.Add(&w.total, amount)
	}
	return plan
}

func (all windows) of(caller, rule string) *window {
	key := [2]string{caller, rule}
	if all[key] == nil {
		all[key] = &window{}
	}
	return all[key]
}

// usedSince drops the uses up to a time, and returns the total of the others.
func (w *window) usedSince(start time.Time) string {
	for ; len(w.uses) > 0 && !w.uses[0].at.After(start); w.uses = w.uses[1:] {
		w.total.Sub(&w.total, w.uses[0].amount)
	}
	digits, _ := w.total.FloatPrec()
	return w.total.FloatString(digits)
}
