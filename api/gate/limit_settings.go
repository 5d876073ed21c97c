package gate

import (
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/approvals/story"
)

// WhyEnded tells a waiting client why a ticket ended without success, or returns "".
func WhyEnded(t approvals.Ticket, dir approvals.Directory) string {
	end := story.OfFinal(t).End
	switch {
	case t.Finding != nil:
		return dir.WithNames(story.Settled(t))
	case end == nil || end.Problem == nil:
		return ""
	case t.State == approvals.Denied && end.Reason != "":
		return dir.WithNames(end.Problem.Detail) + ": " + end.Reason
	}
	return withSetting(*end.Problem.Named(dir))
}

// withSetting returns the detail of a problem. If a time limit ended the ticket, it adds the name of the setting.
func withSetting(p approvals.Problem) string {
	switch cause := p.Read().Cause; {
	case p.Code == outcome.Expired:
		return p.Detail + " (the rule's expires_in)"
	case cause == outcome.ApprovalStale: // an outage is no time limit
		return p.Detail + " (the rule's execute_within)"
	case cause == outcome.Timeout:
		return p.Detail + "; an operator can raise the upstream's timeout"
	}
	return p.Detail
}

// waitLimit returns a sentence about the setting that ended a request's wait for approval, after a space, or "".
func (r *Request) waitLimit() string {
	if r.waitErr != nil && problem.Of(r.waitErr).Code == problem.QuotaExceeded {
		return " This request was not held, because too many others are waiting (the caller's limits.waiting)."
	}
	return ""
}
