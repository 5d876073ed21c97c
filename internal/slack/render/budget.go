package render

import "countersign/internal/call/describe"

// overBudget says why a call that a rule would have allowed needs approval. It is "" unless the call exceeds a budget.
func (v View) overBudget() string {
	b := v.Ticket.Plan.OverBudget
	if b == nil {
		return ""
	}
	text := "*This call would exceed a budget.* Without approval, rule " + code(b.Rule, roomName) + " allows " + mrkdwn(describe.BudgetLimit(*b), 2*roomName) + ". "
	if b.Sum != "" {
		text += describe.BudgetUnit + " "
	}
	return text
}
