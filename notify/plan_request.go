package notify

import (
	"context"
	"strings"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/slack/render"
)

// requestSubject names the direct message that follows a person's own request, and its card.
const requestSubject = "request"

// tellsOutcomes reports whether slack.tell_requesters allows more than questions.
func (s snapshot) tellsOutcomes() bool {
	return s.slack.TellRequesters == "" || s.slack.TellRequesters == tellOutcomes
}

// planRequestNotice plans the direct message to a person whose own request waits for approvers.
func (s snapshot) planRequestNotice() (out []plannedPost) {
	if !s.ticket.Plan.Personal() || !s.tellsOutcomes() {
		return nil
	}
	for _, id := range s.slackIDs(s.onBehalfOf()) {
		card := s.requesterCard(id, requestSubject)
		card.Stage = 0 // it is one card through all stages
		out = append(out, plannedPost{
			name: requestSubject + "/" + s.ticket.ID + "/" + id, kind: db.PostOutcome, destination: id, seq: 1, priority: priorityProgress, card: card,
		})
	}
	return out
}

// endedOwnRequest reports whether the person of a ticket has withdrawn or changed it, and so needs no message about that.
func (s snapshot) endedOwnRequest() bool {
	t := s.ticket
	if !t.Plan.Personal() || t.State != approvals.Cancelled || t.Ending == nil || t.Ending.Late {
		return false
	}
	by := t.Ending.By
	return by.Kind == approvals.ActorPerson && s.dir.Same(by.Name, t.OnBehalfOf)
}

func followsRequest(card db.Card) bool {
	return card.Kind == db.CardPersonal && strings.HasPrefix(card.Channel, requestSubject+":")
}

// requestMessage renders the message of [snapshot.planRequestNotice].
func (p *Planner) requestMessage(ctx context.Context, s snapshot, card db.Card) (out Outgoing, err error) {
	card.Stage = lastStage(s.ticket)
	v := p.view(s, card)
	if v.Answered, err = p.answered(ctx, s.ticket); err != nil {
		return Outgoing{}, err
	}
	if v.Delay, err = p.store.Delay(ctx, s.ticket); err != nil {
		return Outgoing{}, err
	}
	return Outgoing{Message: render.RequestNotice(v), Version: s.ticket.Version, Priority: updatePriority(s.ticket)}, nil
}
