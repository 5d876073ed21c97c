package model

import (
	"fmt"
	"time"

	"countersign/approvals"
)

// machine is the service as the model sees it. A mutant replaces one of its verbs or sets one of its flags.
type machine struct {
	config Config
	// The verbs.
	claim    func(t approvals.Ticket, worker string, s inputs) (approvals.Transition, error)
	begin    func(t approvals.Ticket, epoch int64, worker string, s inputs) (approvals.Transition, error)
	finish   func(t approvals.Ticket, epoch int64, worker string, o approvals.Outcome, s inputs) (approvals.Transition, error)
	abandon  func(t approvals.Ticket, epoch int64, s inputs) (approvals.Transition, error)
	escalate func(t approvals.Ticket, s inputs) (approvals.Transition, error)
	expire   func(t approvals.Ticket, s inputs) (approvals.Transition, error)
	cancel   func(t approvals.Ticket, s inputs) (approvals.Transition, error)
	revoke   func(t approvals.Ticket, s inputs) (approvals.Transition, error)
	fromList func(t approvals.Ticket, stage int, s inputs) (approvals.Transition, error)
	// store returns the part of a transition that Advance commits.
	store func(before approvals.Ticket, tr approvals.Transition) approvals.Transition
	// sendsEarly sends the call before the send intent is committed.
	sendsEarly bool
	// reusesClaim lets a redelivered job continue under an existing claim.
	reusesClaim bool
	// assumesCommit treats a send intent with an unknown commit result as committed.
	assumesCommit bool
	// losesUpdate computes bo's decision from an earlier read, and writes it without a version check.
	losesUpdate bool
	// skipsExecuting hides the claims of executing tickets from the sweeper.
	skipsExecuting bool
}

// inputs are the time, the people and the policy with which a verb is called.
type inputs struct {
	now   time.Time
	dir   approvals.Directory
	today approvals.Plan
}

func newMachine(c Config) *machine {
	m := &machine{config: c, revoke: revoke, fromList: decideFromList}
	m.claim = func(t approvals.Ticket, worker string, s inputs) (approvals.Transition, error) {
		return t.Claim(worker, s.dir, s.today, s.now)
	}
	m.begin = func(t approvals.Ticket, epoch int64, worker string, s inputs) (approvals.Transition, error) {
		return t.BeginExecution(epoch, worker, t.Digest, s.dir, s.today, s.now)
	}
	m.finish = func(t approvals.Ticket, epoch int64, worker string, o approvals.Outcome, s inputs) (approvals.Transition, error) {
		return t.FinishExecution(epoch, worker, o, s.now)
	}
	m.abandon = func(t approvals.Ticket, epoch int64, s inputs) (approvals.Transition, error) {
		return t.Abandon(epoch, s.now)
	}
	m.escalate = func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return t.Escalate(0, 1, s.dir, s.now)
	}
	m.expire = func(t approvals.Ticket, s inputs) (approvals.Transition, error) { return t.Expire(s.now) }
	m.cancel = func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return t.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "bot"}, "", s.now)
	}
	m.store = func(_ approvals.Ticket, tr approvals.Transition) approvals.Transition { return tr }
	if c.Mutant != nil {
		c.Mutant.apply(m)
	}
	return m
}

func decide(t approvals.Ticket, who string, v approvals.Verdict, s inputs) (approvals.Transition, error) {
	return t.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: who}, approvals.Decision{
		Person: who, Verdict: v, Stage: t.Stage, Digest: t.Digest, Comment: "checked",
	}, s.dir, s.now)
}

// view records that ana opened the full view.
func view(t approvals.Ticket, s inputs) (approvals.Transition, error) {
	return t.View(approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, approvals.Viewing{
		Person: "ana", Digest: t.Digest, Pages: 1,
	}, s.dir, s.now)
}

func outcome(p phase) approvals.Outcome {
	switch p { //nolint:exhaustive // only these three are outcomes
	case responded:
		return approvals.Outcome{Kind: approvals.Answered, Success: true, Result: &approvals.Result{}}
	case unsent:
		return approvals.Outcome{Kind: approvals.NotSent, Problem: approvals.NewProblem("unreachable", "")}
	}
	return approvals.Outcome{Kind: approvals.Unknown, Problem: approvals.NewProblem("no_answer", "")}
}

// checkNumbers returns the violation in the event numbers of a transition, or "".
func checkNumbers(before approvals.Ticket, tr approvals.Transition) string {
	next := before.Version
	for _, e := range tr.Events {
		if next++; e.Seq != next {
			return fmt.Sprintf("event %d is written where %d was due", e.Seq, next)
		}
	}
	if tr.Ticket.Version != next {
		return fmt.Sprintf("the ticket is at version %d after event %d", tr.Ticket.Version, next)
	}
	return ""
}
