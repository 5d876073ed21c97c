package execute

import (
	"regexp"
	"strings"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
)

// doubtReplay applies [approvals.Ticket.DoubtReplay] to the outcome of a write.
func (x *Execution) doubtReplay(o approvals.Outcome) approvals.Outcome {
	call := x.ticket.Call
	if httpmethod.Reads(call.Method) {
		return o
	}
	doubted := x.ticket.DoubtReplay(o, x.replayMark(), x.e.store.RestoredAt())
	if doubted.Success == o.Success || x.config.Reads(call) { // Reads may parse the body, so it comes last
		return o
	}
	return doubted
}

// replayHeader matches Stripe's Idempotent-Replayed, and the spellings of other APIs.
var replayHeader = regexp.MustCompile(`(?i)^(x-)?idempoten(t|cy)-replay(ed)?$`)

// replayMark reads what the response's headers say about a replay.
func (x *Execution) replayMark() approvals.ReplayMark {
	for _, h := range x.got.AllHeaders {
		switch {
		case !replayHeader.MatchString(h.Name):
		case strings.EqualFold(h.Value, "true"):
			return approvals.MarkedReplay
		case strings.EqualFold(h.Value, "false"):
			return approvals.MarkedFresh
		}
	}
	return approvals.Unmarked
}
