package notify

import (
	"cmp"
	"slices"

	"countersign/approvals/story"
	"countersign/db/slackstate"
)

// lateResponsePrefix begins the name of a message about a response that contradicts an operator's resolution.
const lateResponsePrefix = "late-response/"

// planLateResponse plans one message for the alert channel, or else for the operator, and one for each requester who was
// told of the resolution.
func (s snapshot) planLateResponse() (out []plannedPost) {
	t := s.ticket
	if !story.Contradicted(t) {
		return nil
	}
	destinations := slices.Concat(s.outcomeRecipients(), s.toldUnknown())
	if operators := cmp.Or(s.slack.AlertChannel, story.MentionOn(t, s.dir, t.Ending.By.Name)); operators != "" {
		destinations = append(destinations, operators)
	}
	slices.Sort(destinations)
	for _, to := range slices.Compact(destinations) {
		out = append(out, plannedPost{name: lateResponsePrefix + t.ID + "/" + to, kind: slackstate.PostOutcome, destination: to, seq: t.Version, priority: priorityFinal})
	}
	return out
}
