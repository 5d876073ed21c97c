package exchange

import "countersign/db"

// LimitSubmit counts a planned call against the caller's limits.submit, if the middleware has left that to the handler.
// A call that a run covers does not count, because the run's approvers have set its limit.
func (x *Exchange) LimitSubmit(r db.SubmitRequest) error {
	if x.CountSubmit == nil || x.Run.RunCovers(r.Submission, r.Plan, r.Directory) {
		return nil
	}
	return x.CountSubmit()
}
