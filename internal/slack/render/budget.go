package render

import (
	"regexp"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/text/duration"
)

// overBudget says why a call that a rule would have allowed needs approval. It is "" unless the call exceeds a budget.
func (v View) overBudget() string {
	b := v.Ticket.Plan.OverBudget
	if b == nil {
		return ""
	}
	text := "*This call would exceed a budget.* Without approval, rule " + code(b.Rule, roomName) + " allows " + mrkdwn(BudgetLimit(*b), 2*roomName) + ". "
	if b.Sum != "" {
		text += BudgetUnit + " "
	}
	return text
}

// BudgetUnit explains the limit of a budget with a sum, because a title beside it may show a converted amount.
const BudgetUnit = "A total is in the unit that the calls send, which may be cents."

var (
	// summedField matches a sum that only names a field, such as body.amount or int(form.amount).
	summedField = regexp.MustCompile(`^(?:int\(|double\()?(?:body|args|form|query|vars)\.([\w.]+)\)?$`)
	periods     = map[time.Duration]string{time.Minute: "minute", time.Hour: "hour", 24 * time.Hour: "day", 7 * 24 * time.Hour: "week"}
)

// BudgetLimit describes a budget in words, such as "20 calls per day" or "a total amount of 10,000 per hour". The
// number is in the unit that the calls use.
func BudgetLimit(b approvals.Budget) string {
	per, named := periods[b.Per]
	if !named {
		per = duration.AllUnits(b.Per)
	}
	most := b.Max
	whole, _, _ := strings.Cut(most, ".")
	for i := len(whole) - 3; i > 0; i -= 3 {
		most = most[:i] + "," + most[i:]
	}
	switch field := summedField.FindStringSubmatch(b.Sum); {
	case field != nil:
		most = "a total " + field[1] + " of " + most
	case b.Sum != "":
		most = "a total of " + most
	case most == "1":
		most = "1 call"
	default:
		most += " calls"
	}
	return most + " per " + per
}
