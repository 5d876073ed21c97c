package simulation_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"countersign/client"
	"countersign/internal/concurrency/sleep"
	"countersign/slack/emulator"
)

type ticket = client.Ticket

var (
	undecided  = []client.State{client.Pending, client.NeedsInfo}
	unfinished = []client.State{client.Pending, client.NeedsInfo, client.Approved, client.Executing}
)

// habit is how the approvers treat one ticket.
type habit string

const (
	approves   habit = "approve"
	clicks     habit = "approve in Slack"
	denies     habit = "deny"
	asks       habit = "ask"
	stops      habit = "stop"
	ignores    habit = "ignore"
	breaks     habit = "break the glass"
	grants     habit = "give a standing approval"
	trespasses habit = "try to approve without the right"
)

var habits = []weighted[habit]{{22, approves}, {16, clicks}, {7, denies}, {7, asks}, {7, stops}, {12, ignores}, {7, breaks}, {15, grants}, {7, trespasses}}

// list returns the tickets in some states, or in any. It returns what it has if the gate is away.
func (s *simulation) list(ctx context.Context, states ...client.State) []ticket {
	return s.find(ctx, client.Filter{States: states})
}

func (s *simulation) find(ctx context.Context, filter client.Filter) (out []ticket) {
	filter.PageSize = 200
	for t, err := range s.gate.as(personKey(operator)).Tickets(ctx, filter) {
		if err != nil {
			break
		}
		s.secrets.read(inLists, t.ID, string(t.Raw))
		out = append(out, t)
	}
	return out
}

func (s *simulation) read(ctx context.Context, id string) (ticket, error) {
	return s.gate.as(personKey(operator)).Ticket(ctx, id)
}

// approve plays the approvers of all teams.
func (s *simulation) approve(ctx context.Context) {
	var busy sync.Map
	var all sync.WaitGroup
	defer all.Wait()
	for ; ctx.Err() == nil; sleep.For(ctx, 700*time.Millisecond) {
		for _, t := range s.list(ctx, undecided...) {
			if _, taken := busy.LoadOrStore(t.ID, true); !taken {
				all.Go(func() {
					if ignored := s.decide(ctx, t); !ignored {
						busy.Delete(t.ID)
					}
				})
			}
		}
	}
}

// decide acts on a ticket until it no longer needs a decision.
func (s *simulation) decide(ctx context.Context, t ticket) (ignored bool) {
	i := s.intentIn(t.Justification)
	d := s.seed.dice("approvers " + i.invoice)
	h := draw(d, habits)
	if h == ignores {
		s.update(t.ID, func(a *acts) { a.ignored = true })
		return true
	}
	sleep.For(ctx, oneOf(d, 0, time.Second, time.Second, 5*time.Second))
	if h == clicks {
		s.awaitCard(ctx, i)
	}
	for id := t.ID; ctx.Err() == nil; sleep.For(ctx, 500*time.Millisecond) {
		t, err := s.read(ctx, id)
		s.secrets.read(inAPI, id, string(t.Raw))
		if err != nil || !slices.Contains(undecided, t.State) {
			return false
		}
		if len(t.WaitingFor) == 0 || t.Stalled != nil {
			continue
		}
		s.act(ctx, i, t, oneOf(d, t.WaitingFor...), h)
		if h != grants && h != stops {
			h = approves
		}
	}
	return false
}

// act is one step of an approver.
func (s *simulation) act(ctx context.Context, i *intent, t ticket, person string, h habit) {
	if s.looksPaid(i, t) {
		h = denies
	}
	if h == breaks && i.team.ask["break_glass"] != nil {
		person = glassBreaker
	}
	if h == trespasses {
		person = oneOf(s.seed.dice("trespasser "+i.invoice), owner, i.requester, outsider)
	}
	approver, stage := s.gate.as(personKey(person)), t.Stage.Index
	v := vote{person: person, at: time.Now(), glass: person == glassBreaker, similar: h == grants && t.GrantOffer != nil}
	if h != denies && h != asks {
		s.update(t.ID, func(a *acts) { a.votes = append(a.votes, v) })
	}
	var err error
	switch {
	case t.State == client.NeedsInfo:
		_, err = s.gate.as(callerKey(i.team)).Answer(ctx, t.ID, "it is due today")
	case h == asks:
		_, err = approver.Ask(ctx, t.ID, "why now?")
	case h == denies:
		err = s.end(i, t.ID, func() (ticket, error) {
			return approver.Decide(ctx, t.ID, client.Deny, t.Digest, stage, "not this one")
		})
	case v.glass:
		_, err = approver.Decide(ctx, t.ID, "break_glass", t.Digest, stage, "it is urgent")
	case v.similar:
		_, err = approver.ApproveSimilar(ctx, t.ID, t.Digest, stage, "", time.Hour, 3)
	case h == clicks:
		err = s.click(ctx, i, person)
	default:
		id, isCall := t.ID, t.Run == nil // a run names no invoice, so its stop guards none
		t, err = approver.Decide(ctx, t.ID, client.Approve, t.Digest, stage, "")
		if h == stops && err == nil && t.State == client.Approved {
			err = s.end(i, t.ID, func() (ticket, error) { return approver.Cancel(ctx, t.ID, "on second thought") })
			if isCall && !s.actsOn(id).endedAt.IsZero() {
				s.locked(func() { i.stoppedAt = time.Now() })
			}
		}
	}
	s.count("approvers " + string(h))
	s.note(i, "%s acts on %s to %s: %v", person, t.ID, h, err)
}

// looksPaid reports whether a warning sends the approver to the ledger, and what they find there stops them. They overlook
// the warnings about the same call, so that the oracle sees each repeat that did not join its ticket.
func (s *simulation) looksPaid(i *intent, t ticket) bool {
	for _, warning := range t.Warnings {
		mayBeCopy := strings.HasPrefix(warning, "Possible copy") || strings.Contains(warning, "restored")
		undecidable := strings.Contains(warning, "waiting") || strings.Contains(warning, "in doubt") || strings.Contains(warning, "took effect")
		if mayBeCopy && (undecidable || len(s.ledger.standing(i)) > 0) {
			return true
		}
	}
	return false
}

// card returns the newest card that names an invoice and has the button Approve.
func (s *simulation) card(i *intent) (emulator.Message, bool) {
	for _, m := range slices.Backward(s.slack.Messages(i.team.channel())) {
		if _, offered := m.Button("cs.approve"); offered && strings.Contains(m.Text, i.invoice) {
			return m, true
		}
	}
	return emulator.Message{}, false
}

// awaitCard waits for a card, which is late on a busy machine. It gives up, because a call in a batch gets none.
func (s *simulation) awaitCard(ctx context.Context, i *intent) {
	ctx, cancel := context.WithTimeout(ctx, 25*time.Second)
	defer cancel()
	for ; ctx.Err() == nil; sleep.For(ctx, time.Second) {
		if _, posted := s.card(i); posted {
			return
		}
	}
}

// click approves on an invoice's card, if it has one. If the button opens the full view, the person approves there.
func (s *simulation) click(ctx context.Context, i *intent, person string) error {
	m, posted := s.card(i)
	if !posted {
		return nil
	}
	s.count("a click in Slack")
	if _, err := s.slack.Click(ctx, slackID(person), m.Channel, m.TS, "cs.approve", true); err != nil {
		return err
	}
	return s.approveInFullView(ctx, i, person)
}

func (s *simulation) approveInFullView(ctx context.Context, i *intent, person string) error {
	sleep.For(ctx, time.Second) // for the dialog
	for _, view := range slices.Backward(s.slack.OpenViews(slackID(person))) {
		if strings.Contains(view.Text, `"`+i.invoice+`"`) {
			s.count("an approval in the full view")
			_, err := s.slack.SubmitView(ctx, slackID(person), view.ID, nil)
			return err
		}
	}
	return nil
}

// end denies or stops a ticket, and records whether the gate confirmed that.
func (s *simulation) end(i *intent, id string, request func() (ticket, error)) error {
	s.update(id, func(a *acts) { a.triedToEnd = true })
	t, err := request()
	if err == nil && t.Done {
		s.confirmEnd(i, id)
	}
	return err
}

func (s *simulation) confirmEnd(i *intent, id string) {
	s.update(id, func(a *acts) { a.endedAt = time.Now() })
	s.note(i, "the gate confirms that %s has ended", id)
}

func (s *simulation) cancel(t ticket) {
	s.end(s.intentIn(t.Justification), t.ID, func() (ticket, error) {
		return s.gate.as(personKey(operator)).Cancel(s.t.Context(), t.ID, "the day is over")
	})
}

// onlyIgnoredLeft lists the tickets that can still move. It cancels those that wait for a client, because all have left.
func (s *simulation) onlyIgnoredLeft() (left []string) {
	for _, t := range s.list(s.t.Context(), unfinished...) {
		awaitsClient := t.Waiting != nil && strings.Contains(t.Waiting.Detail, "identical request")
		approvedRun := t.Run != nil && !slices.Contains(undecided, t.State)
		if awaitsClient || approvedRun {
			s.cancel(t)
		}
		if !s.actsOn(t.ID).ignored && t.Stalled == nil && !approvedRun {
			left = append(left, t.ID+" "+string(t.State)+" "+encode(t.Waiting))
		}
	}
	return left
}

// pending reads each pending ticket, because the list does not say whom it awaits.
func (s *simulation) pending() (out []ticket) {
	for _, listed := range s.list(s.t.Context(), client.Pending) {
		if t, err := s.read(s.t.Context(), listed.ID); err == nil {
			out = append(out, t)
		}
	}
	return out
}

// stillWaiting returns those of some tickets that are still pending, as they were read first.
func (s *simulation) stillWaiting(earlier []ticket) []ticket {
	pending := s.list(s.t.Context(), client.Pending)
	return slices.DeleteFunc(earlier, func(t ticket) bool {
		return !slices.ContainsFunc(pending, func(now ticket) bool { return now.ID == t.ID })
	})
}

func (s *simulation) cancelAll() (left []string) {
	for _, t := range s.list(s.t.Context(), unfinished...) {
		s.cancel(t)
		left = append(left, t.ID+" "+string(t.State))
	}
	return left
}
