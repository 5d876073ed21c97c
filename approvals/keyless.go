package approvals

import (
	"time"

	"countersign/approvals/outcome"
)

// A client may retry a write that has no idempotency key. If such a write passes without a card, no approver would see the
// second call. So it never queues: it gets one attempt while its request waits, and is withdrawn otherwise.

// keylessLasts is how long such a call outlives a request whose process has died.
const keylessLasts = 30 * time.Second

// RequestEnded is the reason for withdrawing a call whose request has gone.
const RequestEnded = "its request ended first"

// opened returns the plan that a new ticket stores. cardless means that a rule, a standing approval or a run lets it pass.
func (p Plan) opened(cardless bool) Plan {
	p.Keyless = p.Keyless && cardless
	if p.Keyless {
		p.OnRepeat, p.OnStale = true, StaleEnd
		p.Idempotent, p.RetryOn, p.RetryThrottled = false, nil, false
	}
	return p
}

// NeverQueues reports whether the call is a write without a key and without a card.
func (t Ticket) NeverQueues() bool { return t.Plan.Keyless }

// Withdrawn reports whether a call that never queues was cancelled. It does not count against its budget.
func (t Ticket) Withdrawn() bool { return t.NeverQueues() && t.State == Cancelled }

// Withdraw cancels a call that never queues, unless it has started. reason says why it could not be sent.
func (t Ticket) Withdraw(reason string, now time.Time) (Transition, error) {
	if !t.NeverQueues() || t.State != Approved {
		return Transition{}, nil
	}
	detail := cleanDetail("the call was not sent, because " + reason + ". A write without an idempotency key does not wait")
	c := t.change(Actor{Kind: ActorPolicy, Name: t.Plan.Rule}, now)
	c.record(EventCancelled, Cancelled, Data{Reason: reason, Problem: NewProblem(outcome.Cancelled, detail)})
	c.updateCard()
	return c.done(), nil
}

// unusedUntil returns when an approved ticket ends if its call has not started.
func (t Ticket) unusedUntil() time.Time {
	withdrawal := t.ApprovedAt.Add(keylessLasts)
	if t.NeverQueues() && withdrawal.Before(t.ExecuteBy) {
		return withdrawal
	}
	return t.ExecuteBy
}
