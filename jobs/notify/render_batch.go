package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"countersign/approvals"
	"countersign/db/reader"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// batchContent says what a rendered batch message shows.
type batchContent struct {
	// open is true if a ticket is waiting.
	open bool
	// shared are the cards of the waiting tickets, other than the first card. versions has their tickets' versions.
	shared   []slackstate.Card
	versions map[string]int64
}

// loadBatch reads the batch of a card. s is the snapshot of that card's ticket.
func (p *Planner) loadBatch(ctx context.Context, s snapshot, card slackstate.Card) (render.Batch, []slackstate.Card, error) {
	cards, err := p.store.BatchCards(ctx, card.Batch)
	if err != nil {
		return render.Batch{}, nil, err
	}
	tickets, err := p.store.Outlines(ctx, ticketIDs(cards))
	return render.Batch{First: p.view(s, card), Tickets: tickets}, cards, err
}

// addNamedCalls adds their calls to the tickets that a message names, so that it can mask the secrets in their summaries.
func (p *Planner) addNamedCalls(ctx context.Context, b render.Batch) error {
	named := render.NamedIn(b)
	return reader.AddCalls(ctx, p.store, b.Tickets, func(id string) bool { return slices.Contains(named, id) })
}

// batchMessage renders the message of a batch. first must have been read before this call: its revision is then no
// newer than the content, so no change is missed.
func (p *Planner) batchMessage(ctx context.Context, s snapshot, first slackstate.Card) (Outgoing, error) {
	b, cards, err := p.loadBatch(ctx, s, first)
	if err != nil {
		return Outgoing{}, err
	}
	var continued []approvals.Ticket
	if len(b.Waiting()) == 0 {
		if b.Tickets, continued, err = p.splitContinued(ctx, b.Tickets, first); err != nil {
			return Outgoing{}, err
		}
	}
	if err := p.addNamedCalls(ctx, b); err != nil {
		return Outgoing{}, err
	}
	b.Outlooks = make(map[string]approvals.Outlook)
	for _, t := range b.Waiting() {
		if t.Binding(t.Plan.UpstreamDigest).Digest() == t.Digest { // only the named tickets have their calls
			b.Outlooks[t.ID] = p.c.Policy().Outlook(t, p.c.Now())
		}
	}
	if b.Grants, err = p.batchViews(ctx, s, cards, p.revocable(b.Tickets)); err != nil {
		return Outgoing{}, err
	}
	stoppable, err := p.batchViews(ctx, s, cards, render.StoppableIn(b))
	if err != nil {
		return Outgoing{}, err
	}
	for i := range stoppable {
		if stoppable[i].Delay, err = p.store.Delay(ctx, stoppable[i].Ticket); err != nil {
			return Outgoing{}, err
		}
	}
	b = render.WithStoppable(b, stoppable)
	content := &batchContent{versions: make(map[string]int64)}
	for _, t := range b.Waiting() {
		content.open, content.versions[t.ID] = true, t.Version
	}
	content.shared = slices.DeleteFunc(cards, func(c slackstate.Card) bool { return !c.Shared() || content.versions[c.TicketID] == 0 })
	facts, err := p.tellBatchNewcomers(ctx, s, first, b)
	if err != nil {
		return Outgoing{}, err
	}
	out := Outgoing{Version: first.Desired, Priority: priorityProgress, batch: content, facts: &facts}
	if len(continued) > 0 {
		out.Message = render.ContinuedBatch(b, continued)
	} else {
		out.Message = b.Message()
	}
	return out, nil
}

// tellBatchNewcomers queues the note for approvers whom a batch's message has not asked yet, because an edit notifies no one.
// It returns the facts of the new rendering. Without earlier facts, it is not known whom the message has asked.
func (p *Planner) tellBatchNewcomers(ctx context.Context, s snapshot, first slackstate.Card, b render.Batch) (render.CardFacts, error) {
	var before render.CardFacts
	known := json.Unmarshal([]byte(first.Facts), &before) == nil
	facts, newcomers := b.ChangedSince(before)
	if !known || first.SlackUser != "" || len(newcomers) == 0 {
		return facts, nil
	}
	return facts, p.enqueue(ctx, s, s.planNewcomerNotes(first, newcomers, p.c.Now()))
}

// batchNewcomerPost renders a note to the new approvers of a batch.
func (p *Planner) batchNewcomerPost(ctx context.Context, s snapshot, card slackstate.Card, post slackstate.Post) (Outgoing, error) {
	b, _, err := p.loadBatch(ctx, s, card)
	if err != nil {
		return Outgoing{}, err
	}
	m, awaited := b.NowAwaited(newcomersOf(post))
	if !awaited {
		return Outgoing{}, ErrOver
	}
	return Outgoing{Message: m, ThreadTS: card.TS, Priority: post.Priority}, nil
}

// splitContinued sets apart the tickets whose outcome a later stage shows in the same conversation as card.
func (p *Planner) splitContinued(ctx context.Context, tickets []approvals.Ticket, card slackstate.Card) (others, continued []approvals.Ticket, err error) {
	var ids []string
	for _, t := range tickets {
		if !t.State.Open() && card.Stage+1 < len(t.Plan.Stages) {
			ids = append(ids, t.ID)
		}
	}
	if len(ids) == 0 {
		return tickets, nil, nil
	}
	cards, posts, err := p.store.Messages(ctx, ids)
	if err != nil {
		return nil, nil, err
	}
	for _, t := range tickets {
		if (snapshot{ticket: t, cards: cards[t.ID], posts: posts[t.ID]}).continued(card) {
			continued = append(continued, t)
		} else {
			others = append(others, t)
		}
	}
	return others, continued, nil
}

// batchViews returns the views of some tickets of a batch, each with the handle of its own card. s is any snapshot.
func (p *Planner) batchViews(ctx context.Context, s snapshot, cards []slackstate.Card, ids []string) (views []render.View, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	tickets, err := p.store.TicketsByID(ctx, ids) // the pinned values and a button's proof need the whole ticket
	for _, card := range cards {
		if i := slices.IndexFunc(tickets, func(t approvals.Ticket) bool { return t.ID == card.TicketID }); i >= 0 {
			views = append(views, p.view(snapshot{ticket: tickets[i], dir: s.dir}, card))
		}
	}
	return views, err
}

// batchCardPost renders the post of a card that other cards have joined, or may join. Before it drops the post, it closes
// the batch and looks again, so that a card that joins at that moment is not lost.
func (p *Planner) batchCardPost(ctx context.Context, s snapshot, card slackstate.Card, post slackstate.Post) (out Outgoing, err error) {
	switch {
	case s.postedByAnother(post, card) && !replacesCopy(post):
		return Outgoing{}, ErrOver
	case card.Batch == "":
		out, err = p.loneCardPost(ctx, s, card, post)
	default:
		out, err = p.batchMessage(ctx, s, card)
		onlyAsks := card.SlackUser != "" && !replacesCopy(post)
		if err == nil && onlyAsks && !out.batch.open {
			err = ErrOver
		}
	}
	if !errors.Is(err, ErrOver) {
		return out, err
	}
	if !card.Joinable { // the other cards get a new post if their tickets reopen
		return Outgoing{}, cmp.Or(p.store.CloseBatch(ctx, card.Handle, slackstate.Pointless), ErrOver)
	}
	if err := p.store.CloseBatch(ctx, card.Handle, ""); err != nil {
		return Outgoing{}, err
	}
	if s, err = p.loadSnapshot(ctx, post.TicketID); err != nil {
		return Outgoing{}, err
	}
	return p.cardPost(ctx, s, post)
}

// batchNotePost renders the note that stands for an event on all tickets of a batch.
func (p *Planner) batchNotePost(ctx context.Context, s snapshot, card slackstate.Card, e approvals.Event, post slackstate.Post) (Outgoing, error) {
	first, err := p.store.CardByHandle(ctx, card.Batch)
	if err != nil {
		return Outgoing{}, err
	}
	b, _, err := p.loadBatch(ctx, s, card)
	if err != nil {
		return Outgoing{}, err
	}
	relevant := slices.ContainsFunc(b.Waiting(), func(t approvals.Ticket) bool {
		inVain := e.Type == approvals.EventReminded && t.Stalled != nil
		return !inVain && snapshot{ticket: t, dir: s.dir}.concerns(card, e)
	})
	if first.TS == "" || !relevant {
		return Outgoing{}, ErrOver
	}
	return Outgoing{Message: b.Note(e), ThreadTS: first.TS, Broadcast: e.Type != approvals.EventReminded, Priority: post.Priority}, nil
}

// batchOutcomePost renders the direct message about the tickets of a batch that finished in one period. It includes only
// the tickets whose outcome the recipient is told.
func (p *Planner) batchOutcomePost(ctx context.Context, s snapshot, post slackstate.Post) (Outgoing, error) {
	card, ok := s.outcomeCard()
	if !ok {
		return Outgoing{}, ErrOver
	}
	b, _, err := p.loadBatch(ctx, s, card)
	if err != nil {
		return Outgoing{}, err
	}
	b.Tickets = slices.DeleteFunc(b.Tickets, func(t approvals.Ticket) bool {
		recipients := snapshot{ticket: t, dir: s.dir, slack: s.slack}.outcomeRecipients()
		toldAlone := t.State == approvals.OutcomeUnknown || t.Plan.Form() != ""
		return toldAlone || lastStage(t) != card.Stage || !slices.Contains(recipients, post.Destination) ||
			sharedOutcome(card, t, post.Destination).name != post.Name
	})
	switch {
	case len(b.Tickets) == 0:
		return Outgoing{}, ErrOver
	case len(b.Tickets) == 1 && b.Tickets[0].ID == s.ticket.ID:
		return p.requesterMessage(ctx, s, post.Destination), nil
	}
	if err := p.addNamedCalls(ctx, b); err != nil {
		return Outgoing{}, err
	}
	return Outgoing{Message: b.Outcome(), Priority: priorityFinal}, nil
}
