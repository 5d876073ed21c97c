package story

import (
	"cmp"
	"time"

	"countersign/approvals"
)

// Wait says why an approved call waits, and until when it can.
type Wait struct {
	Reason approvals.Delay
	// Why completes "the call waits because". It also says what any earlier attempts have brought.
	Why string
	// Unusual means that an attempt has failed, or that something keeps the workers from starting the call.
	Unusual bool
	// Next is the earliest time of the next attempt, if that is known. The ticket ends at Until.
	Next, Until time.Time
}

// WaitOf returns why a call waits, or nil if it does not. found is the delay that the store has for it, or "".
func WaitOf(t approvals.Ticket, found approvals.Delay, now time.Time) *Wait {
	if !t.AwaitsSend() || t.Plan.Run != nil {
		return nil
	}
	w := &Wait{Reason: approvals.DelayQueued, Until: t.ExecuteBy, Unusual: found != "" || t.AwaitsRetry()}
	switch {
	case now.Before(t.NotBefore):
		w.Reason, w.Next = approvals.DelayScheduled, t.NotBefore
	case now.Before(t.RetryAt()):
		w.Reason, w.Next = approvals.DelayRetry, t.RetryAt()
	case t.AwaitsRequest():
		w.Reason = approvals.DelayRequest
	case t.AwaitsRetry():
		w.Reason = approvals.DelayRetry
	}
	w.Reason = cmp.Or(found, w.Reason)
	w.Why = w.Reason.Why()
	if w.Reason == approvals.DelayRetry {
		w.Why = t.Attempts.Summary()
	} else if t.AwaitsRetry() {
		w.Why = t.Attempts.Summary() + ", and " + w.Why
	}
	if t.AwaitsRequest() && w.Reason != approvals.DelayRequest {
		w.Why += "; " + approvals.DelayRequest.Why()
	}
	if t.AttemptInDoubt() {
		w.Why += "; it may already have taken effect"
	}
	return w
}

// Text puts the wait into sentences. format writes a time.
func (w Wait) Text(format func(time.Time) string) string {
	text := "The call waits because " + w.Why + "."
	if !w.Next.IsZero() {
		text += " No attempt starts before " + format(w.Next) + "."
	}
	return text + " It can wait until " + format(w.Until) + "."
}
