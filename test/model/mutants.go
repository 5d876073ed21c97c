package model

import (
	"slices"

	"countersign/approvals"
)

// Mutant is one injected bug, in a verb or in the code around it.
type Mutant struct {
	// Name describes the bug.
	Name string
	// needs are the bounds that expose the bug, in addition to those of every mutant.
	needs Config
	apply func(*machine)
}

// Config returns bounds under which the checker must catch the mutant.
func (m Mutant) Config() Config {
	c := m.needs
	c.Ticks, c.Claims, c.Mutant = 6, 2, &m
	return c
}

// Mutants lists the bugs that the checker must catch.
func Mutants() []Mutant {
	return slices.Concat(grantMutants(), runMutants(), []Mutant{
		listMutant(),
		{Name: "the send intent does not check the epoch", needs: Config{Faults: 1}, apply: func(m *machine) {
			begin := m.begin
			m.begin = func(t approvals.Ticket, _ int64, _ string, s inputs) (approvals.Transition, error) {
				return begin(t, t.Epoch, t.Worker, s)
			}
		}},
		{Name: "the call is sent before the intent is committed", apply: func(m *machine) { m.sendsEarly = true }},
		{Name: "a send intent with an unknown commit result counts as committed", needs: Config{Faults: 1}, apply: func(m *machine) { m.assumesCommit = true }},
		{Name: "the claim does not check the state", apply: func(m *machine) {
			claim := m.claim
			m.claim = func(t approvals.Ticket, worker string, s inputs) (approvals.Transition, error) {
				t.State, t.Worker, t.ExecuteBy = approvals.Approved, "", s.now.Add(tick)
				return claim(t, worker, s)
			}
		}},
		{Name: "the claim does not count the votes again", needs: Config{Leaves: 1}, apply: func(m *machine) {
			m.claim = func(t approvals.Ticket, worker string, s inputs) (approvals.Transition, error) {
				return t.Claim(worker, people(false), t.Plan, s.now)
			}
			m.begin = func(t approvals.Ticket, epoch int64, worker string, s inputs) (approvals.Transition, error) {
				return t.BeginExecution(epoch, worker, t.Digest, people(false), t.Plan, s.now)
			}
		}},
		{Name: "the sweeper frees the claim of an executing ticket", apply: func(m *machine) {
			abandon := m.abandon
			m.abandon = func(t approvals.Ticket, epoch int64, s inputs) (approvals.Transition, error) {
				if t.State == approvals.Executing {
					t.State = approvals.Approved
				}
				return abandon(t, epoch, s)
			}
		}},
		{Name: "the sweeper skips executing tickets", needs: Config{Crashes: 1}, apply: func(m *machine) { m.skipsExecuting = true }},
		{Name: "a tier that fires approves", apply: func(m *machine) {
			escalate := m.escalate
			m.escalate = func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
				tr, err := escalate(t, s)
				if err == nil && tr.Ticket.State.Open() {
					tr.Ticket.State, tr.Ticket.ApprovedAt, tr.Ticket.ExecuteBy = approvals.Approved, s.now, s.now.Add(tick)
				}
				return tr, err
			}
		}},
		{Name: "the deadline ignores the state", apply: func(m *machine) {
			expire := m.expire
			m.expire = func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
				t.State = approvals.Pending
				return expire(t, s)
			}
		}},
		{Name: "the outcome of an earlier claim is accepted", needs: Config{Idempotent: true}, apply: func(m *machine) {
			finish := m.finish
			m.finish = func(t approvals.Ticket, _ int64, _ string, o approvals.Outcome, s inputs) (approvals.Transition, error) {
				return finish(t, t.Epoch, t.Worker, o, s)
			}
		}},
		{Name: "a redelivered job continues under an existing claim", needs: Config{Faults: 1}, apply: func(m *machine) {
			m.reusesClaim = true
			m.begin = func(t approvals.Ticket, epoch int64, _ string, s inputs) (approvals.Transition, error) {
				return t.BeginExecution(epoch, t.Worker, t.Digest, s.dir, s.today, s.now)
			}
		}},
		{Name: "the send intent ignores a stricter policy", needs: Config{Reloads: 1}, apply: func(m *machine) {
			m.begin = func(t approvals.Ticket, epoch int64, worker string, s inputs) (approvals.Transition, error) {
				return t.BeginExecution(epoch, worker, t.Digest, s.dir, t.Plan, s.now)
			}
		}},
		{Name: "the send intent uses the time of the approval", apply: func(m *machine) {
			m.begin = func(t approvals.Ticket, epoch int64, worker string, s inputs) (approvals.Transition, error) {
				return t.BeginExecution(epoch, worker, t.Digest, s.dir, s.today, t.ApprovedAt)
			}
		}},
		{Name: "a scheduled call is claimed at once", needs: Config{Delayed: true}, apply: func(m *machine) {
			m.claim = func(t approvals.Ticket, worker string, s inputs) (approvals.Transition, error) {
				t.NotBefore = start
				tr, err := t.Claim(worker, s.dir, s.today, s.now)
				tr.Ticket.NotBefore = at(1)
				return tr, err
			}
		}},
		{Name: "a cancel ends an executing ticket", needs: Config{Cancels: 1}, apply: func(m *machine) {
			cancel := m.cancel
			m.cancel = func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
				if t.State == approvals.Executing {
					t.State = approvals.Approved
				}
				return cancel(t, s)
			}
		}},
		{Name: "a decision overwrites a concurrent change", apply: func(m *machine) { m.losesUpdate = true }},
		{Name: "a change is committed without its event", apply: func(m *machine) {
			m.store = func(_ approvals.Ticket, tr approvals.Transition) approvals.Transition {
				if tr.Events[len(tr.Events)-1].Type == approvals.EventExpired {
					tr.Events = tr.Events[:len(tr.Events)-1]
				}
				return tr
			}
		}},
		{Name: "an unknown outcome is recorded as a failure", apply: func(m *machine) {
			abandon := m.abandon
			m.abandon = func(t approvals.Ticket, epoch int64, s inputs) (approvals.Transition, error) {
				tr, err := abandon(t, epoch, s)
				if tr.Ticket.State == approvals.OutcomeUnknown {
					tr.Ticket.State = approvals.Failed
				}
				return tr, err
			}
		}},
	})
}
