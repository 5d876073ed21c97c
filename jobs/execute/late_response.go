package execute

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"countersign/approvals"
)

// contradiction returns the finding for a response that clearly contradicts an operator's resolution of t. For any other
// outcome it returns an empty transition. The state and the result stay, because the caller may have acted on them.
func (x *Execution) contradiction(t approvals.Ticket, o approvals.Outcome, now time.Time) approvals.Transition {
	found, recorded := x.provenBy(t, o), t.NewestFinding().Outcome
	if found == "" || found == recorded {
		return approvals.Transition{}
	}
	counts := "a failure"
	if o.Success {
		counts = "a success"
	}
	tr := approvals.Transition{
		Ticket: t, Effects: []approvals.Effect{approvals.UpdateCard{TicketID: t.ID}},
		Finding: &approvals.Finding{
			Outcome: found, At: now,
			By:     approvals.Actor{Kind: approvals.ActorWorker, Name: "Countersign", Via: "job", Ref: x.e.Worker},
			Reason: fmt.Sprintf("the upstream answered %d, which is %s, after an operator had resolved the call as %s", o.Result.Status, counts, recorded),
		},
	}
	tr = tr.WithReport(t, o.Result.Report, tr.Finding.By, "", now)
	return x.e.Policy().ReportFinding(t, tr, tr.Finding.By, now)
}

// provenBy returns the state that a response proves, or "". A success proves that the call took effect. A refusal proves
// the opposite only if every other attempt was refused too.
func (x *Execution) provenBy(t approvals.Ticket, o approvals.Outcome) approvals.State {
	if o.Result == nil {
		return ""
	}
	if o.Success {
		return approvals.Succeeded
	}
	status := o.Result.Status
	failedCondition := x.got.Success || x.got.ToolFailure != ""
	refused := failedCondition || status >= http.StatusBadRequest && status < http.StatusInternalServerError
	otherMayHaveActed := t.Epoch != x.epoch || slices.ContainsFunc(x.earlier, func(a approvals.Attempt) bool {
		return a.Kind == approvals.Unknown || a.Status() >= http.StatusInternalServerError
	})
	if !refused || o.Inconclusive || otherMayHaveActed {
		return ""
	}
	return approvals.Failed
}
