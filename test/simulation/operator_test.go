package simulation_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"countersign/client"
	"countersign/internal/concurrency/sleep"
)

// The operator looks only at the calls that the gate puts in doubt, and at the payouts that bounce. If they compared every
// ticket with the ledger, they would correct the false outcomes that the oracle looks for.

func (s *simulation) operate(ctx context.Context) {
	for ; ctx.Err() == nil; sleep.For(ctx, time.Second) {
		for _, t := range s.inDoubt(ctx) {
			if time.Since(*t.FinishedAt) > time.Second { // the ledger may still be reading the request
				s.settleDoubt(ctx, t)
			}
		}
		for _, id := range s.ticketsWhere(func(a *acts) bool { return a.due }) {
			s.recordFinding(ctx, id)
		}
	}
}

func (s *simulation) inDoubt(ctx context.Context) []ticket {
	return s.find(ctx, client.Filter{TookEffect: []client.Effect{client.EffectUnknown}})
}

func (s *simulation) ticketsWhere(test func(*acts) bool) (ids []string) {
	s.locked(func() {
		for _, id := range slices.Sorted(maps.Keys(s.acts)) {
			if test(s.acts[id]) {
				ids = append(ids, id)
			}
		}
	})
	return ids
}

// settleDoubt records what the ledger says. Sometimes the operator first takes a call for paid, and then corrects that.
// The opposite mistake would have a client pay again.
func (s *simulation) settleDoubt(ctx context.Context, t ticket) {
	if i := s.intentIn(t.Justification); i != nil && !s.ledger.tookEffect(t.ID) && s.seed.dice("operator "+i.invoice).percent(30) {
		s.update(t.ID, func(a *acts) { a.finding = string(client.Succeeded) })
		s.gate.as(personKey(operator)).Resolve(ctx, t.ID, client.Succeeded, "I misread the ledger")
		s.count("the operator corrects a mistake")
	}
	s.count("the operator settles a doubt")
	s.recordFinding(ctx, t.ID)
}

// recordFinding records what the ledger says of a ticket now. The finding stays due until the gate has taken it.
func (s *simulation) recordFinding(ctx context.Context, id string) (recorded bool) {
	s.findings.Lock()
	defer s.findings.Unlock()
	outcome := client.Failed
	if s.ledger.tookEffect(id) {
		outcome = client.Succeeded
	}
	s.update(id, func(a *acts) { a.finding, a.due = string(outcome), true })
	t, err := s.gate.as(personKey(operator)).Correct(ctx, id, outcome, "by the ledger")
	s.note(s.intentIn(t.Justification), "the operator records that %s has %s: %q", id, outcome, t.Warnings)
	if err == nil || errors.Is(err, client.Code("not_found")) { // a restore can lose the ticket
		s.update(id, func(a *acts) { a.due = false })
	}
	return err == nil
}

// bounceAndRecord has a payment bounce once its ticket says that it took effect. It reports whether the gate knows of that.
func (s *simulation) bounceAndRecord(ctx context.Context, p *payment) (recorded bool) {
	i := p.by.intent
	for ctx.Err() == nil && !s.restoredSince(i) {
		if t, _ := s.read(ctx, p.by.ticket); t.TookEffect == client.EffectYes {
			break
		}
		sleep.For(ctx, time.Second)
	}
	if ctx.Err() != nil || s.restoredSince(i) {
		return false
	}
	s.count("a payout bounces")
	s.note(i, "the payment of %s bounces", p.by.ticket)
	recorded = true
	for _, id := range s.ledger.bounce(p) {
		recorded = s.recordFinding(ctx, id) && recorded
	}
	return recorded
}

func (s *simulation) allFound() []string {
	left := s.ticketsWhere(func(a *acts) bool { return a.due })
	for _, t := range s.inDoubt(s.t.Context()) {
		left = append(left, t.ID)
	}
	return left
}

// shred destroys the data of a few tickets that were denied. No payment of theirs can bounce later.
func (s *simulation) shred(d dice) {
	for _, t := range s.list(s.t.Context(), client.Denied, client.Cancelled) {
		quotes := strings.Contains(t.Justification, quotedPassword)
		if t.TookEffect == client.EffectNo && (quotes || d.percent(20)) && !s.actsOn(t.ID).shredded {
			s.update(t.ID, func(a *acts) { a.shredded = true })
			if _, err := s.gate.as(personKey(operator)).Shred(s.t.Context(), t.ID, "the supplier asked for it"); err == nil {
				s.count("the operator shreds")
			}
		}
	}
}
