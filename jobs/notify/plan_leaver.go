package notify

import (
	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/db/slackstate"
)

// leaverPrefix begins the name of the message that tells an approver of a leaver's call that has ended.
const leaverPrefix = "leaver/"

// planLeaverNotices tells the approvers that an approved call has ended because its requester is inactive. That requester
// reads no message, and the call may still be needed.
func (s snapshot) planLeaverNotices() (out []plannedPost) {
	t := s.ticket
	if t.ApprovedAt.IsZero() || t.Problem.Read().Cause != outcome.RequesterInactive {
		return nil
	}
	var approvers []string
	for _, d := range t.Decisions {
		if d.Verdict != approvals.Deny {
			approvers = append(approvers, s.dir.CurrentName(d.Person))
		}
	}
	for _, id := range s.slackIDs(approvers) {
		out = append(out, plannedPost{
			name: leaverPrefix + t.ID + "/" + id, kind: slackstate.PostOutcome, destination: id, seq: t.Version, priority: priorityFinal,
		})
	}
	return out
}
