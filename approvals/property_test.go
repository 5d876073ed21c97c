package approvals_test

import (
	"math/bits"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"countersign/approvals"
)

type rapidly struct{ *rapid.T }

// pick draws single bits. rapid's ranges favour their ends so much that few tickets would reach execution.
func (r rapidly) pick(n int) int {
	out := 0
	for range bits.Len(uint(n-1)) + 2 {
		out <<= 1
		if rapid.Bool().Draw(r.T, "coin") {
			out++
		}
	}
	return out % n
}

func (r rapidly) fatalf(format string, args ...any) { r.Fatalf(format, args...) }

func TestE2ERandomSequencesKeepTheInvariants(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := &history{chooser: rapidly{rt}}
		if l.open(true) {
			l.run(60)
		}
	})
}

// approve tries one approval, and compares the result with the model's.
func (l *history) approve(who string) bool {
	d := approvals.Decision{Person: who, Verdict: approvals.Approve, Stage: l.ticket.Stage, Digest: l.ticket.Digest, Comment: "yes"}
	before := l.ticket
	tr, err := l.checkDecision(d)()
	l.take("approve", before, tr, err)
	return err == nil
}

// After any accepted votes in any order, the plan can still be completed. Every result matches the reference model.
func TestE2EAcceptedPlanIsNeverStuck(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := &history{chooser: rapidly{rt}, plain: true}
		if !l.open(false) || l.plan.Action != approvals.ActionApprove {
			return
		}
		for range l.pick(10) {
			if l.ticket.State.Open() {
				l.approve(l.someone())
			}
		}
		l.complete()
		l.require(l.ticket.State == approvals.Approved, "stuck")
		l.finish()
	})
}

// complete approves the ticket with the remaining votes, firing tiers when no vote is accepted. It ignores the
// deadline.
func (l *history) complete() {
	for progress := true; progress && l.ticket.State.Open(); {
		progress = slices.ContainsFunc(crowd, func(who string) bool { return l.ticket.State.Open() && l.approve(who) })
		if !progress {
			progress = l.escalate()
		}
	}
}

// escalate fires the next tier, unless there is none or it replaces approvers.
func (l *history) escalate() bool {
	t, n := l.ticket, l.steps[l.ticket.Stage].fired
	tiers := t.Plan.Stages[t.Stage].Escalate
	if n == len(tiers) || tiers[n].Mode == approvals.ModeReplace {
		return false
	}
	due := t.StageSince.Add(tiers[n].After)
	if l.now.Before(due) {
		l.now = due
	}
	tr, err := t.Escalate(t.Stage, n+1, l.dir, l.now)
	l.require(err == nil, "escalate: %v", err)
	l.take("escalate", t, tr, err)
	return true
}

// A needed approver's vote is reserved even if a later tier could replace them.
func TestE2EPendingReplacementLeavesNoTicketStuck(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := &history{chooser: rapidly{rt}, plain: true}
		if !l.open(true) || !slices.ContainsFunc(l.plan.Stages, func(s approvals.Stage) bool { return replacement(s) >= 0 }) {
			return
		}
		plain := l.ticket.Plan
		plain.Stages = slices.Clone(plain.Stages)
		for i, s := range plain.Stages {
			if first := replacement(s); first >= 0 {
				plain.Stages[i].Escalate = s.Escalate[:first]
			}
		}
		if plain.Check(l.dir) != nil {
			return // the plan can be met only through replacements
		}
		for range l.pick(10) {
			if l.ticket.State.Open() {
				l.approve(l.someone())
			}
		}
		l.complete()
		l.require(l.ticket.State == approvals.Approved, "stuck")
	})
}

// replacement returns the index of the first replacing tier, or -1.
func replacement(s approvals.Stage) int {
	return slices.IndexFunc(s.Escalate, func(t approvals.Tier) bool { return t.Mode == approvals.ModeReplace })
}
