package notify

import (
	"context"
	"fmt"
	"slices"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// findingPrefix begins the name of a message about an operator's finding on a ticket that keeps its state.
const findingPrefix = "finding/"

// findingRecipients returns the Slack users who are told of an operator's finding: those who were told the outcome, and
// all requesters if the finding reverses it.
func (s snapshot) findingRecipients() []string {
	t := s.ticket
	if t.Finding == nil || story.Contradicted(t) || t.ShreddedAt.After(t.Finding.At) { // shredding plans an old ticket again
		return nil
	}
	if !t.EndedInDoubt() && !story.Reversed(t) { // it only confirms what they know
		return nil
	}
	ids := slices.Concat(s.outcomeRecipients(), s.toldUnknown())
	if story.Reversed(t) && s.tellsOutcomes() {
		ids = append(ids, s.requesterIDs()...)
	}
	if s.followed() { // their first message says so, also if they withdrew the request
		ids = append(ids, s.slackIDs(s.onBehalfOf())...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// planFinding plans a new message for each recipient, because an edit notifies no one.
func (s snapshot) planFinding() (out []plannedPost) {
	t := s.ticket
	for _, id := range s.findingRecipients() {
		card, batched := s.outcomeCard()
		if !batched || t.Plan.Form() != "" {
			post := plannedPost{name: s.findingName(id), kind: slackstate.PostOutcome, destination: id, seq: t.Version, priority: priorityProgress}
			if !s.followed() { // it has the whole outcome, which the next finding changes
				post.card = s.requesterCard(id, fmt.Sprint(findingPrefix, story.Findings(t)))
			}
			out = append(out, post)
		} else if post, needed := sharedFinding(card, t, id); needed {
			out = append(out, post)
		}
	}
	return out
}

func (s snapshot) findingName(slackUser string) string {
	name := findingPrefix + s.ticket.ID + "/" + slackUser
	if n := story.Findings(s.ticket); n > 1 {
		name += fmt.Sprint("/", n)
	}
	return name
}

// sharedFinding plans the direct message about all tickets of a batch that got their finding in the same period. It is not
// needed if the ticket also finished in that period, because the message about its outcome then has the finding. But a
// reversal has more recipients.
func sharedFinding(card slackstate.Card, t approvals.Ticket, slackUser string) (_ plannedPost, needed bool) {
	period := t.Finding.At.Truncate(outcomePeriod)
	return plannedPost{
		name: fmt.Sprintf("%s%s/%s/%d", findingPrefix, card.Batch, slackUser, period.Unix()), kind: slackstate.PostOutcome,
		destination: slackUser, seq: t.Version, priority: priorityFinal, due: period.Add(outcomePeriod + outcomeDelay),
	}, period.After(t.FinishedAt) || story.Reversed(t)
}

// findingPost renders a message of [snapshot.planFinding].
func (p *Planner) findingPost(ctx context.Context, s snapshot, post slackstate.Post) (Outgoing, error) {
	to := post.Destination
	card, batched := s.outcomeCard()
	switch {
	case s.ticket.Finding == nil:
		return Outgoing{}, ErrOver
	case batched && post.Name != s.findingName(to):
		return p.batchFindingPost(ctx, s, card, post)
	case post.Name != s.findingName(to): // a newer finding has its own message
		return Outgoing{}, ErrOver
	case s.followed() && s.toRequester(to):
		return Outgoing{Message: render.FindingLine(p.lineView(ctx, s, to)), Version: s.ticket.Version, Priority: post.Priority}, nil
	}
	return p.requesterMessage(ctx, s, to), nil
}

func (p *Planner) batchFindingPost(ctx context.Context, s snapshot, card slackstate.Card, post slackstate.Post) (Outgoing, error) {
	b, _, err := p.loadBatch(ctx, s, card)
	if err != nil {
		return Outgoing{}, err
	}
	b.Tickets = slices.DeleteFunc(b.Tickets, func(t approvals.Ticket) bool {
		planned := snapshot{ticket: t, dir: s.dir, slack: s.slack, cards: []slackstate.Card{card}}.planFinding()
		return !slices.ContainsFunc(planned, func(w plannedPost) bool { return w.name == post.Name })
	})
	if len(b.Tickets) == 0 {
		return Outgoing{}, ErrOver
	}
	if err := p.addNamedCalls(ctx, b); err != nil {
		return Outgoing{}, err
	}
	return Outgoing{Message: render.BatchFindings(b), Priority: post.Priority}, nil
}
