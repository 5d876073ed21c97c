package notify

import (
	"slices"

	"countersign/approvals"
	"countersign/db/slackstate"
)

// scheduledPrefix begins the name of the message that tells the alert channel of a scheduled call's failure.
const scheduledPrefix = "scheduled/"

// scheduledFailed reports whether a scheduled call has ended without success, and its caller may not know. The caller
// knows of a denial at the submit, and of its own cancel.
func (s snapshot) scheduledFailed() bool {
	t := s.ticket
	if t.NotBefore.IsZero() || !t.Done() || t.State == approvals.Succeeded || t.FinishedAt.Equal(t.CreatedAt) {
		return false
	}
	withdrawn := t.State == approvals.Cancelled && (t.SupersededBy != "" || s.story().End.ByCaller)
	return !withdrawn
}

// planScheduledAlert plans the message for the alert channel, if no requester can be told that a scheduled call failed.
func (s snapshot) planScheduledAlert() []plannedPost {
	if s.slack.AlertChannel == "" || !s.scheduledFailed() || slices.ContainsFunc(s.outcomeRecipients(), s.mayBeTold) {
		return nil
	}
	return []plannedPost{{
		name: scheduledPrefix + s.ticket.ID, kind: slackstate.PostOutcome, destination: s.slack.AlertChannel, seq: s.ticket.Version, priority: priorityFinal,
	}}
}

// mayBeTold reports whether Slack has not refused the direct message about the outcome.
func (s snapshot) mayBeTold(slackUser string) bool {
	return !slices.ContainsFunc(s.posts, func(p slackstate.Post) bool {
		return p.Kind == slackstate.PostOutcome && p.Destination == slackUser && (p.State == slackstate.PostDead || s.dead[p.ID])
	})
}
