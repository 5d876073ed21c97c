package approvals

import (
	"fmt"
	"math/big"
	"strings"
	"time"
)

const commitBudgetAmount = "countersign-budget-amount/v1"

// Budget is the limit of an allow rule, as it applies to one call. Amounts are decimal numbers in text, so that sums
// are exact.
type Budget struct {
	// Rule names the budget. Each caller has its own.
	Rule string `json:"rule"`
	// Sum is the expression that gives a call's amount. If it is "", the budget counts calls, and each amount is 1.
	Sum string `json:"sum,omitempty"`
	// Max is the largest total within any window of length Per.
	Max string        `json:"max"`
	Per time.Duration `json:"per"`
	// Amount is what the call adds. It is part of the call, so a stored plan has only its Commitment.
	Amount string `json:"-"`
	// Commitment is the digest of Amount under the ticket's key.
	Commitment string `json:"commitment,omitempty"`
}

// Covers reports whether the call fits when the caller has already used an amount in the window. It is false if an
// amount is negative or not a number.
func (b Budget) Covers(used string) bool {
	before, amount, most := parseAmount(used), parseAmount(b.Amount), parseAmount(b.Max)
	return before != nil && amount != nil && most != nil && before.Add(before, amount).Cmp(most) <= 0
}

// Add returns the sum of a total and the call's amount, or "" if one of them is not an amount.
func (b Budget) Add(total string) string {
	before, amount := parseAmount(total), parseAmount(b.Amount)
	if before == nil || amount == nil {
		return ""
	}
	digits, _ := before.Add(before, amount).FloatPrec()
	return before.FloatString(digits)
}

// Commit returns the budget as it is stored, with a Commitment in place of the Amount.
func (b Budget) Commit(key Key) *Budget {
	b.Amount, b.Commitment = "", key.Commit(commitBudgetAmount, []byte(b.Add("0")))
	return &b
}

// String describes the limit, such as "20 calls per 24h" or "5000 of body.amount per 24h".
func (b Budget) String() string {
	per := b.Per.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(per, zero) {
			per = per[:len(per)-2]
		}
	}
	switch {
	case b.Sum != "":
		return fmt.Sprintf("%s of %s per %s", b.Max, b.Sum, per)
	case b.Max == "1":
		return "1 call per " + per
	}
	return fmt.Sprintf("%s calls per %s", b.Max, per)
}

// includes reports whether every call that other covered is also within b.
func (b Budget) includes(other Budget) bool {
	b.Amount = other.Max
	return b.Rule == other.Rule && b.Sum == other.Sum && b.Per <= other.Per && b.Covers("0")
}

// parseAmount returns nil unless text consists of digits and at most one decimal point.
func parseAmount(text string) *big.Rat {
	if strings.Trim(text, "0123456789.") != "" {
		return nil
	}
	out, _ := new(big.Rat).SetString(text)
	return out
}

// ChooseBudget returns the first of the budgeted plans whose budget covers the call. used returns what the caller has
// used of a budget in its window. If none covers the call, the result is next, with a note of the first budget.
func ChooseBudget(budgeted []Plan, next Plan, used func(Budget) string) Plan {
	for _, plan := range budgeted {
		if plan.Budget.Covers(used(*plan.Budget)) {
			return plan
		}
	}
	if len(budgeted) == 0 {
		return next
	}
	over := *budgeted[0].Budget
	over.Amount, next.OverBudget = "", &over
	if next.Action == ActionDeny {
		next.Reason = fmt.Sprintf("the budget of rule %q is used up, and %s", over.Rule, denialAfterBudget(next))
	}
	return next
}

func denialAfterBudget(next Plan) string {
	if next.Rule == "" {
		return "no later rule matches this call"
	}
	return "the next rule denies the call: " + next.Reason
}

// RecheckBudget returns what the current policy requires of the ticket, given its budgeted plans and the plan after
// them. A budget applies only if the ticket was counted against it, and it has not become stricter since. The ticket is
// never counted again.
func (t Ticket) RecheckBudget(budgeted []Plan, next Plan) Plan {
	for _, plan := range budgeted {
		if t.Plan.Budget != nil && plan.Budget.includes(*t.Plan.Budget) {
			return plan
		}
	}
	return next
}
