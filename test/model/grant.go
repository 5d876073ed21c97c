package model

import (
	"countersign/approvals"
)

// grantTicks is how long the grant lasts. It ends before the use's own deadlines do.
const grantTicks = 1

func grantOffer() *approvals.GrantOffer {
	return &approvals.GrantOffer{MaxDuration: grantTicks * tick, MaxCalls: 1}
}

// coveredByGrant opens a ticket under a grant that ana and bo approved on an earlier one.
func coveredByGrant(s approvals.Submission, p approvals.Plan) (approvals.Ticket, error) {
	dir, earlier := people(false), s
	earlier.ID, earlier.Call.Key = "tkt_01kmkc3e8q2h5v7n4c6d0x1r70", approvals.NewKey([32]byte{1}, false)
	tr, err := approvals.Submit(earlier, p, dir, start)
	for _, who := range []string{"ana", "bo"} {
		if err == nil {
			tr, err = tr.Ticket.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: who}, approvals.Decision{
				Person: who, Verdict: approvals.Approve, Digest: tr.Ticket.Digest, Grant: &approvals.GrantTerms{Duration: grantTicks * tick, Calls: 1},
			}, dir, start)
		}
	}
	if err != nil {
		return approvals.Ticket{}, err
	}
	accepted, err := approvals.Accept(s, p, dir.At(start))
	if err == nil {
		_, accepted, err = tr.Ticket.UseGrant(accepted, start)
	}
	if err != nil {
		return approvals.Ticket{}, err
	}
	return accepted.Open(start).Ticket, nil
}

// revoke is the part of db.Store.EndGrant that changes a use.
func revoke(t approvals.Ticket, s inputs) (approvals.Transition, error) {
	return t.EndGrant(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"}, approvals.GrantEnd{State: approvals.GrantRevoked, By: "bo"}, s.dir, s.now)
}

// revocation adds the step in which the grant is revoked.
func (e *explorer) revocation(w world) {
	if c := e.machine.config; !c.Granted && !c.InRun || w.revoked {
		return
	}
	got := e.advance(w, "revoke", "bo", 0, e.machine.revoke)
	to := w
	to.revoked, to.ticket = true, got.ticket
	e.step(edge{label: "bo revokes the grant", to: to, violation: got.violation})
}

// uncovered says why a call must not be sent under the grant, or returns "". It uses only what happened in the world.
func uncovered(w world) string {
	switch {
	case w.revoked:
		return "the grant was revoked"
	case w.clock >= grantTicks:
		return "the grant had expired"
	case w.gone:
		return "ana, who approved the grant, had left"
	case w.policy > 0:
		return "the policy had become stricter than the grant, or had changed the scope of the run"
	}
	return ""
}

// sending replaces what the claim and the send intent know.
func sending(edit func(*inputs)) func(*machine) {
	return func(m *machine) {
		claim, begin := m.claim, m.begin
		m.claim = func(t approvals.Ticket, worker string, s inputs) (approvals.Transition, error) {
			edit(&s)
			return claim(t, worker, s)
		}
		m.begin = func(t approvals.Ticket, epoch int64, worker string, s inputs) (approvals.Transition, error) {
			edit(&s)
			return begin(t, epoch, worker, s)
		}
	}
}

// grantMutants lists bugs in the handling of grants.
func grantMutants() []Mutant {
	return []Mutant{
		{Name: "a revocation skips a claimed use", needs: Config{Granted: true}, apply: func(m *machine) {
			m.revoke = func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
				if t.Worker != "" {
					return approvals.Transition{}, nil
				}
				return revoke(t, s)
			}
		}},
		{Name: "a use is sent after its grant expired", needs: Config{Granted: true}, apply: sending(func(s *inputs) {
			if s.now.Equal(at(grantTicks)) {
				s.now = start
			}
		})},
		{Name: "a use is sent after an approver of its grant left", needs: Config{Granted: true, Leaves: 1}, apply: sending(func(s *inputs) { s.dir = people(false) })},
		{Name: "a use ignores a stricter policy", needs: Config{Granted: true, Reloads: 1}, apply: sending(func(s *inputs) { s.today = plan(Config{Granted: true}) })},
	}
}
