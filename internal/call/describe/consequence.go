package describe

import (
	"time"

	"countersign/approvals"
	"countersign/internal/text/plural"
)

// Consequence says what one more approval of an open ticket leads to. tally is that of its current stage.
func Consequence(t approvals.Ticket, tally approvals.Tally, now time.Time) string {
	left := tally.Needed - tally.Have - 1
	switch {
	case left > 0:
		return plural.Count(left, "more approval is", "more approvals are") + " needed after yours."
	case t.Stage+1 < len(t.Plan.Stages):
		return "Your approval completes this stage. The next stage is “" + Spelled(t.Plan.Stages[t.Stage+1].Name) + "”."
	case t.Plan.Run != nil:
		return "The command starts as soon as you approve."
	case now.Before(t.NotBefore):
		return "Yours is the last approval. The call is sent on " + t.NotBefore.UTC().Format("2 Jan 2006, 15:04 UTC") + "."
	case !t.NotBefore.IsZero():
		return "Its scheduled time has passed, so the call is sent as soon as you approve."
	case t.SentOnRepeat():
		return "Yours is the last approval. " + OnRepeat(t.Call)
	}
	return "The call is sent as soon as you approve."
}
