package exchange

import (
	"countersign/approvals"
	"countersign/db/tickets"
)

// LimitSubmit counts a planned call against the caller's limits.submit, if the middleware has left that to the handler.
// A call that a run covers does not count, because the run's approvers have set its limit. Nor does an allowed call
// of a run that covers rules, such as a part of an upload, because the run could not finish without it.
func (x *Exchange) LimitSubmit(r tickets.SubmitRequest) error {
	if x.CountSubmit == nil {
		return nil
	}
	allowedInRun := r.Plan.Action == approvals.ActionAllow && len(x.Run.Plan.Run.Covers) > 0
	if allowedInRun || x.Run.RunCovers(r.Submission, r.Plan, r.Directory) {
		return nil
	}
	return x.CountSubmit()
}
