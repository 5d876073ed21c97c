package execute

import (
	"strings"

	"countersign/approvals"
	"countersign/internal/call/httpmethod"
)

// doubtReplay applies [approvals.Ticket.DoubtReplay] to the outcome of a write.
func (x *execution) doubtReplay(o approvals.Outcome) approvals.Outcome {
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

// replayMark reads the response's header Idempotent-Replayed.
func (x *execution) replayMark() approvals.ReplayMark {
	for _, h := range x.got.AllHeaders {
		switch {
		case h.Name != "Idempotent-Replayed":
		case strings.EqualFold(h.Value, "true"):
			return approvals.MarkedReplay
		case strings.EqualFold(h.Value, "false"):
			return approvals.MarkedFresh
		}
	}
	return approvals.Unmarked
}
