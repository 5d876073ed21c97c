package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/slack/render"
)

const (
	// notifyGrace is how long after a ticket's last change its notify job may still be on its way.
	notifyGrace = 2 * time.Second
	// newcomerPrefix begins the name of a note to people who have become able to approve. No event records that, so the
	// name ends in their Slack ids. maxNewcomers is how many ids fit in a name.
	newcomerPrefix = "awaited/"
	maxNewcomers   = 7
)

// PlanMissingCards brings Slack up to date with changes that no event of the waiting tickets records. It queues the cards
// that are missing, as when Slack was added after the submit, or an approver has returned. It redraws the cards that
// are wrong about their address, their approvers or today's rules, and tells the new approvers. It leaves alone a card that
// Slack rejected.
func (p *Planner) PlanMissingCards(ctx context.Context, open []approvals.Ticket) error {
	ids := make([]string, 0, len(open))
	for _, t := range open {
		ids = append(ids, t.ID)
	}
	cards, posts, err := p.store.Messages(ctx, ids)
	if err != nil {
		return err
	}
	config := p.c.Policy()
	dir := config.Directory().At(p.c.Now())
	snapshots := make([]snapshot, 0, len(open))
	for _, t := range open {
		if t.Waits() && t.Stage < len(t.Plan.Stages) && !t.AwaitsPreview() {
			snapshots = append(snapshots, p.newSnapshot(ctx, config, dir, t, cards[t.ID], posts[t.ID]))
		}
	}
	return errors.Join(allOrEach(ctx, snapshots, p.reassessCards), p.redrawBatches(ctx, snapshots))
}

// reassessCards queues the missing cards and the notes of open tickets, and then redraws their stale cards. In the other
// order, a crash could lose a note, because the redrawn card no longer shows who is new.
func (p *Planner) reassessCards(ctx context.Context, snapshots []snapshot) error {
	var updates []outboxUpdate
	var redraw []string
	for _, s := range snapshots {
		stale, posts := p.compareCards(s)
		if stale {
			redraw = append(redraw, s.ticket.ID)
		}
		if s.ticket.State.Open() {
			posts = slices.Concat(posts, s.planMissing(p.c.Now()), s.planHoursNotes(), s.planUnattended())
		} else {
			posts = s.planLeaverWarnings()
		}
		if stale || len(posts) > 0 {
			updates = append(updates, outboxUpdate{snapshot: s, posts: posts})
		}
	}
	if err := p.enqueueAll(ctx, updates); err != nil {
		return err
	}
	if err := p.askJoinersInPerson(ctx, updates); err != nil || len(redraw) == 0 {
		return err
	}
	defer p.c.Wake()
	return p.store.RefreshCards(ctx, redraw)
}

// redrawBatches redraws the messages of the batches that the tickets wait in. No rendering of a batch is stored, so it
// cannot be compared first.
func (p *Planner) redrawBatches(ctx context.Context, snapshots []snapshot) error {
	var batches []string
	for _, s := range snapshots {
		for _, card := range s.liveCards(s.ticket.Stage) {
			if card.Batch != "" {
				batches = append(batches, card.Batch)
			}
		}
	}
	if len(batches) == 0 {
		return nil
	}
	defer p.c.Wake()
	return p.store.QueueWork(ctx, slackstate.Work{Batches: batches})
}

// planMissing plans the cards of the current stage that were never queued, or whose post was dropped.
func (s snapshot) planMissing(now time.Time) []plannedPost {
	if !s.stagePlanned() && now.Sub(s.ticket.UpdatedAt) < notifyGrace {
		return nil
	}
	wanted := s.planStage()
	live := s.liveCards(s.ticket.Stage)
	onlyDirect := len(live) > 0 && !slices.ContainsFunc(live, func(c slackstate.Card) bool { return c.SlackUser == "" })
	if onlyDirect && !s.usesDMs() { // Slack rejected every channel
		ids, _ := s.reachable()
		for _, id := range ids {
			wanted = append(wanted, s.cardFor(id))
		}
	}
	return slices.DeleteFunc(wanted, func(w plannedPost) bool { return s.tried(w.destination) })
}

// compareCards reports whether a posted card of the current stage is out of date. It plans
// notes for the approvers whom that card does not mention, because an edit notifies no one.
func (p *Planner) compareCards(s snapshot) (stale bool, notes []plannedPost) {
	for _, card := range s.postedCards(s.ticket.Stage) {
		if card.Batch != "" || card.Rendered == "" || card.Frozen != "" {
			continue
		}
		changed, newcomers := compareCard(p.view(s, card), card)
		stale = stale || changed
		notes = append(notes, s.planNewcomerNotes(card, newcomers, p.c.Now())...)
	}
	return stale, notes
}

// tellReturners queues the note for approvers whose absence has ended, before any redraw of a card. That would name them
// without notifying them, and a reassessment would then find no one new. For the same reason, it tells everyone who
// is new to a card that a search has just found.
func (p *Planner) tellReturners(ctx context.Context, s snapshot, card slackstate.Card) error {
	now := p.c.Now()
	returned := func(a approvals.Absence) bool { return a.Until.After(postedAt(card)) && !a.Until.After(now) }
	anyReturned := slices.ContainsFunc(slices.Concat(slices.Collect(maps.Values(s.dir.Away)), slices.Collect(maps.Values(s.dir.Entered))), returned)
	found := card.Shown == 0
	if (!anyReturned && !found) || card.Facts == "" || !s.decidable(card) {
		return nil
	}
	_, newcomers := compareCard(p.view(s, card), card)
	newcomers = slices.DeleteFunc(newcomers, func(id string) bool {
		person, _ := s.dir.BySlack(id)
		noted := slices.ContainsFunc(s.posts, func(post slackstate.Post) bool {
			return post.Handle == card.Handle && slices.Contains(newcomersOf(post), id)
		})
		hasReturned := returned(s.dir.Away[person.Name]) || returned(s.dir.Entered[person.Name])
		return noted || (!hasReturned && !found)
	})
	if notes := s.planNewcomerNotes(card, newcomers, now); len(notes) > 0 {
		return p.enqueue(ctx, s, notes)
	}
	return nil
}

// planNewcomerNotes plans the notes to new approvers below a card. Processes that notice the same change plan the same
// name, or find the note pending. A note waits for notifyGrace, because the change may yet cause an event with a note of
// its own.
func (s snapshot) planNewcomerNotes(card slackstate.Card, ids []string, now time.Time) (out []plannedPost) {
	arrived := s.ticket.Attendance(s.dir).Arrived
	ids = slices.DeleteFunc(ids, func(id string) bool {
		othersCard := card.SlackUser != "" && card.SlackUser != id
		person, _ := s.dir.BySlack(id)
		began, isArrival := arrived[person.Name]
		getsHoursNote := isArrival && postedAt(card).Before(began) && (now.Sub(began) < redrawnWithin || !s.hasPost(hoursNoteName(card, began)))
		return othersCard || getsHoursNote || s.newcomerNotePending(card, id)
	})
	for some := range slices.Chunk(ids, maxNewcomers) {
		out = append(out, plannedPost{
			name: fmt.Sprintf("%s%s/%d/%s", newcomerPrefix, messageOf(card), now.Truncate(time.Minute).Unix(), strings.Join(some, ",")),
			kind: slackstate.PostNote, handle: card.Handle, destination: cardDestination(card), seq: card.Shown,
			priority: priorityNew, due: now.Add(notifyGrace),
		})
	}
	return out
}

func (s snapshot) newcomerNotePending(card slackstate.Card, id string) bool {
	return slices.ContainsFunc(s.posts, func(p slackstate.Post) bool {
		pending := p.State == slackstate.PostQueued || p.State == slackstate.PostSending || p.State == slackstate.PostUnknown
		return pending && p.Handle == card.Handle && slices.Contains(newcomersOf(p), id)
	})
}

// newcomersOf returns the Slack ids that a note to new approvers is for, or nil for any other post.
func newcomersOf(post slackstate.Post) []string {
	if !strings.HasPrefix(post.Name, newcomerPrefix) {
		return nil
	}
	return strings.Split(post.Name[strings.LastIndex(post.Name, "/")+1:], ",")
}

// newcomerPost renders a note to new approvers. It leaves out those who are no longer awaited, and those whom the note of
// an event asks. post.Seq is the last event that the stale card showed.
func (p *Planner) newcomerPost(ctx context.Context, s snapshot, post slackstate.Post) (Outgoing, error) {
	card, ok := s.card(post.Handle)
	if card.Batch != "" && card.TS != "" {
		return p.batchNewcomerPost(ctx, s, card, post)
	}
	if !ok || card.TS == "" || !s.decidable(card) {
		return Outgoing{}, ErrOver
	}
	events, err := p.store.Events(ctx, tickets.Ref{ID: post.TicketID}, post.Seq, eventPage)
	if err != nil {
		return Outgoing{}, err
	}
	ids := slices.DeleteFunc(newcomersOf(post), func(id string) bool {
		return !s.awaits(id) || slices.ContainsFunc(events, func(e approvals.Event) bool { return s.noteAsks(card, e, id) })
	})
	if len(ids) == 0 {
		return Outgoing{}, ErrOver
	}
	return Outgoing{Message: render.NowAwaited(p.view(s, card), ids), ThreadTS: card.TS, Version: s.ticket.Version, Priority: post.Priority}, nil
}

// noteAsks reports whether an event that changed the approvers has a note below a card that asks this one.
func (s snapshot) noteAsks(card slackstate.Card, e approvals.Event, slackUser string) bool {
	e = e.Shown()
	switch e.Type { //nolint:exhaustive // the others do not change who is asked
	case approvals.EventDelegated, approvals.EventReassigned, approvals.EventEscalated:
		asked := slices.ContainsFunc(e.Data.Asked, func(name string) bool { return s.dir.People[name].Slack == slackUser })
		byDirectMessage := e.AsksOnlySome() && s.usesDMs()
		return asked && (byDirectMessage || s.noteRelevant(card, e))
	case approvals.EventApprovalLapsed, approvals.EventReopened, approvals.EventTightened:
		return s.noteRelevant(card, e)
	}
	return false
}
