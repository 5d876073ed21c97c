package describe

import (
	"regexp"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/text/duration"
)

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
