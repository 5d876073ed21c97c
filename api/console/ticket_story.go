package console

import (
	"strings"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/call/facts"
)

// story returns the story of a ticket as of this request.
func (v *visit) story(t approvals.Ticket) story.Story {
	return story.Of(t, v.dir(), v.store.SetBack())
}

// status returns the status of a ticket. For a run that has ended, it reads how its calls went.
func (v *visit) status(t approvals.Ticket) (story.Status, error) {
	status := story.StatusOf(t, v.now, v.store.SetBack())
	if t.Plan.Run == nil || !t.Done() {
		return status, nil
	}
	failures, err := v.store.RunFailures(v.ctx(), t)
	if describe.RunFailures(failures) != "" {
		status = status.WithFailedCalls()
	}
	return status, err
}

// pathAndQuery returns what names a call in a heading or a list.
func pathAndQuery(t approvals.Ticket) string {
	return strings.TrimSuffix(t.Call.Path+"?"+facts.Query(t), "?")
}

// sendText says whether a call was sent, or when it will be. It returns "" where the rest of the page says so.
func (v *visit) sendText(t approvals.Ticket, a story.Story, delay approvals.Delay) string {
	upstream := t.Call.Upstream
	switch {
	case t.Plan.Run != nil, t.NewestFinding() != nil:
		return ""
	case t.State == approvals.OutcomeUnknown:
		advice := "It is not retried automatically. An operator must check the records of " + upstream + ", and record here whether it took effect."
		if story.MayCompleteLate(t) {
			advice += " " + story.LateCompletion
		}
		return advice
	case story.MayCompleteLate(t):
		return story.LateCompletion
	case a.End != nil && a.Send == approvals.SendStateUnknown:
		return "Check the records of " + upstream + " before the call is submitted again."
	case t.State == approvals.Expired && t.Plan.Form() == "":
		return "Nothing was sent. If the call is still needed, " + t.Caller + " must submit it again."
	case t.State == approvals.Cancelled && t.Ending != nil && t.Ending.By.Kind == approvals.ActorTimer: // its problem says so
		return ""
	case a.End != nil && a.Send == approvals.SendStateNotSent && t.State != approvals.Failed: // a failure's problem says so
		return "Nothing was sent."
	case a.Stoppable && v.now.Before(t.NotBefore):
		return "The call is approved, and scheduled for " + clock(t.NotBefore) + ". The policy is checked again before it is sent."
	case a.Stoppable:
		return story.WaitOf(t, delay, v.now).Text(clock)
	}
	return ""
}

// verdictNote says what the visitor decided.
func verdictNote(vote story.Vote) string {
	switch {
	case vote.Verdict == approvals.Deny:
		return "you denied"
	case !vote.Counts:
		return "your approval lapsed"
	case vote.Verdict == approvals.GlassBroken:
		return "you broke the glass"
	}
	return "you approved"
}
