package notify

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/db/reader"
	"countersign/db/slackstate"
	"countersign/internal/deadline"
	"countersign/internal/slack/render"
)

// requestSubject names the direct message that follows a person's own request, and its card.
const requestSubject = "request"

// tellsOutcomes reports whether slack.tell_requesters allows more than questions.
func (s snapshot) tellsOutcomes() bool {
	return s.slack.TellRequesters == "" || s.slack.TellRequesters == tellOutcomes
}

// followed reports whether a ticket is a person's own request to approvers. One direct message follows such a request,
// and any other is only a line that leads to it.
func (s snapshot) followed() bool {
	t := s.ticket
	return t.Plan.Personal() && t.Plan.Action == approvals.ActionApprove && !t.UsesGrant() && s.tellsOutcomes()
}

// toRequester reports whether a Slack id is that of the person on whose behalf the call is made.
func (s snapshot) toRequester(id string) bool { return slices.Contains(s.slackIDs(s.onBehalfOf()), id) }

// planRequestNotice plans the direct message that follows a person's own request.
func (s snapshot) planRequestNotice() (out []plannedPost) {
	if !s.followed() {
		return nil
	}
	for _, id := range s.slackIDs(s.onBehalfOf()) {
		card := s.requesterCard(id, requestSubject)
		card.Stage = 0 // it is one card through all stages
		out = append(out, plannedPost{
			name: requestSubject + "/" + s.ticket.ID + "/" + id, kind: slackstate.PostOutcome, destination: id, seq: 1, priority: priorityProgress, card: card,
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

func followsRequest(card slackstate.Card) bool {
	return card.Kind == slackstate.CardPersonal && strings.HasPrefix(card.Channel, requestSubject+":")
}

// requestMessage renders the message of [snapshot.planRequestNotice].
func (p *Planner) requestMessage(ctx context.Context, s snapshot, card slackstate.Card) (out Outgoing, err error) {
	card.Stage = lastStage(s.ticket)
	v := p.view(s, card)
	if f, isForm := p.formView(s); isForm {
		viewer := cmp.Or(v.Reader, extid.Person(card.SlackUser)) // a person who is not listed may have left their group
		if f.Answer, err = reader.FormAnswer(ctx, p.store, p.c.Policy(), viewer, s.ticket); err != nil {
			return Outgoing{}, err
		}
		v = render.WithForm(v, f)
	}
	if v.Answered, err = reader.ClosedQuestions(ctx, p.store, s.ticket); err != nil {
		return Outgoing{}, err
	}
	if v.Delay, err = p.store.Delay(ctx, s.ticket); err != nil {
		return Outgoing{}, err
	}
	return Outgoing{Message: render.RequestNotice(v), Version: s.ticket.Version, Priority: updatePriority(s.ticket)}, nil
}

// permalinkTimeout bounds the wait for the address of a message.
const permalinkTimeout = 2 * time.Second

// lineView returns the view for a line that leads to the message which follows a person's request.
func (p *Planner) lineView(ctx context.Context, s snapshot, to string) render.View {
	v := p.requesterView(s, slackstate.Card{TicketID: s.ticket.ID, Stage: lastStage(s.ticket)})
	i := slices.IndexFunc(s.cards, func(c slackstate.Card) bool { return followsRequest(c) && c.SlackUser == to && c.TS != "" })
	if i < 0 || p.c.Permalink == nil {
		return v
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(permalinkTimeout))
	defer cancel()
	v.Permalink, _ = p.c.Permalink(ctx, s.cards[i].PostedTo, s.cards[i].TS) // the line matters more than its link
	return v
}
