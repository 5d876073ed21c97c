package approvals

import "countersign/approvals/outcome"

// SentOnRepeat reports whether the call is sent only while a request waits for it; see [Plan.OnRepeat].
func (t Ticket) SentOnRepeat() bool { return t.Plan.OnRepeat }

// AwaitsRequest reports whether the call is approved, and will not be sent unless a request waits for it. Under
// retry_on, that holds for each attempt.
func (t Ticket) AwaitsRequest() bool {
	retries := t.AwaitsRetry() && t.Plan.HasRetryOn()
	return t.SentOnRepeat() && (t.State == Approved || retries)
}

// unusedApproval is the problem of an approved ticket that was not sent before its deadline.
func (t Ticket) unusedApproval() *Problem {
	if t.Plan.Run != nil {
		return NewProblem(outcome.ApprovalStale, "approved, but the run was not started in time")
	}
	if t.SentOnRepeat() {
		return NewProblem(outcome.ApprovalStale, "approved, but the request was not repeated in time; nothing was sent")
	}
	return NewProblem(outcome.ApprovalStale, "approved, but not started in time")
}
