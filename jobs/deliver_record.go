package jobs

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"time"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/internal/egress"
	"countersign/policy"
)

// finishAttempt records and logs an attempt.
func (r *Runner) finishAttempt(ctx context.Context, c callbacks.DeliveryClaim, e policy.Endpoint, got egress.AttemptResult) (waiting bool, err error) {
	release := func() {}
	if got.Class != egress.Delivered {
		release = r.failureSlots.acquire(ctx)
	}
	var recorded callbacks.Recorded
	err = untilRecorded(ctx, func() error {
		recorded, err = r.recordAttempt(ctx, c, e, got)
		return err
	})
	release()
	if err != nil {
		return false, err
	}
	r.reportAttempt(ctx, c, recorded, got)
	return recorded.Waiting, nil
}

const (
	// maxFailureWrites is how many failed attempts are recorded at once. Hanging receivers time out in dozens, and
	// recording those must not delay healthy callbacks. maxFailureWait bounds the wait for a slot, so that the claim
	// does not expire.
	maxFailureWrites = 2
	maxFailureWait   = 3 * time.Second
)

type semaphore chan struct{}

// acquire waits for a slot. After maxFailureWait it returns without one.
func (s semaphore) acquire(ctx context.Context) (release func()) {
	short, cancel := context.WithTimeout(ctx, deadline.Of(maxFailureWait))
	defer cancel()
	select {
	case s <- struct{}{}:
		return func() { <-s }
	case <-short.Done():
		return func() {}
	}
}

// untilRecorded retries record until it succeeds, the domain refuses it, or ctx ends. That avoids posting the callback
// again. If a commit succeeded unseen, the retry finds it done.
func untilRecorded(ctx context.Context, record func() error) error {
	for {
		err := record()
		if err == nil || ignoreRefusal(err) == nil || ctx.Err() != nil {
			return err
		}
		sleep.For(ctx, recordRetry)
	}
}

func (r *Runner) recordAttempt(ctx context.Context, c callbacks.DeliveryClaim, e policy.Endpoint, got egress.AttemptResult) (callbacks.Recorded, error) {
	return r.store.RecordAttempt(ctx, recordOf(c, e, got), func(t approvals.Ticket, d callbacks.Delivery, now time.Time) (approvals.Transition, error) {
		a := attemptOf(c.Delivery, got)
		if got.Class == egress.Delivered {
			return t.Delivered(r.id, a, now)
		}
		a.NextAt = r.nextAttemptAt(e, d, a.Number, got, now)
		if a.NextAt.IsZero() && got.Retry {
			a.Error += lastAttempt
		}
		return t.DeliveryFailed(r.id, a, now)
	})
}

// lastAttempt is appended to a retryable error when no attempts are left. Package audit matches this text.
const lastAttempt = ", and this was the last attempt"

func attemptOf(d callbacks.Delivery, got egress.AttemptResult) approvals.DeliveryAttempt {
	return approvals.DeliveryAttempt{
		Seq: d.Seq, Number: d.Attempts + 1, Status: got.Status, DurationMS: got.Duration.Milliseconds(), Error: got.Err,
	}
}

// nextAttemptAt returns when a failed delivery is retried, or zero if it is not. A manual redelivery that was requested
// meanwhile is due at once.
func (r *Runner) nextAttemptAt(e policy.Endpoint, present callbacks.Delivery, number int, got egress.AttemptResult, now time.Time) time.Time {
	if present.Trigger == callbacks.Manual {
		return now
	}
	schedule := r.cfg.Schedule
	if e.Schedule != nil {
		schedule = e.Schedule
	}
	if wait, again := egress.NextAttempt(schedule, number, got.Verdict, rand.Float64); again {
		return now.Add(wait).Truncate(time.Microsecond)
	}
	return time.Time{}
}

// recordOf returns what is stored about an attempt in addition to its event.
func recordOf(c callbacks.DeliveryClaim, e policy.Endpoint, got egress.AttemptResult) callbacks.AttemptRecord {
	rec := callbacks.AttemptRecord{
		Delivery: c.Delivery, OK: got.Class == egress.Delivered, Uncharged: got.Class == egress.Blocked,
		Class: got.ErrorClass, Address: got.Address,
		DNS: got.Timing.DNS, Connect: got.Timing.Connect, TLS: got.Timing.TLS, FirstByte: got.Timing.FirstByte,
		Hold: got.RetryAfter, Concurrency: e.Concurrency, Limits: limitsOf(e), DisableAfter: e.DisableAfter, DisableTrips: tripsToDisable,
	}
	if c.Endpoint.Verification == callbacks.Verified {
		rec.Snippet = got.ResponseSnippet
	}
	if got.DisableEndpoint {
		rec.Disable = "the receiver asked to disable the endpoint"
		if got.Status == http.StatusGone {
			rec.Disable = "the receiver answered 410 Gone"
		}
	}
	return rec
}

// giveUp ends a delivery that is no longer allowed, without an attempt. Package audit matches the text of why.
func (r *Runner) giveUp(ctx context.Context, d callbacks.Delivery, why string) error {
	_, err := advance(ctx, r.store, d.TicketID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.DeliveryFailed(r.id, approvals.DeliveryAttempt{Seq: d.Seq, Number: d.Attempts + 1, Error: why}, now)
	})
	if err == nil {
		r.logDeadLetter(ctx, d, slog.String("reason", why))
	}
	return err
}

// logDeadLetter logs a callback that will not be retried. reportEndpointTrouble notifies people.
func (r *Runner) logDeadLetter(ctx context.Context, d callbacks.Delivery, more ...any) {
	r.log.WarnContext(ctx, "callback failed permanently; redeliver it once the endpoint works", append([]any{
		slog.String("ticket_id", d.TicketID), slog.String("message_id", d.MessageID), slog.String("endpoint_id", d.EndpointID),
		slog.String("caller", d.Caller), slog.Int("attempts", d.Attempts+1),
	}, more...)...)
}

// reportAttempt logs how an attempt changed its endpoint's health, and alerts people if the circuit breaker opened.
func (r *Runner) reportAttempt(ctx context.Context, c callbacks.DeliveryClaim, recorded callbacks.Recorded, got egress.AttemptResult) {
	attrs := []any{slog.String("endpoint_id", c.EndpointID), slog.String("caller", c.Caller), slog.String("class", got.ErrorClass)}
	if recorded.Exhausted {
		r.logDeadLetter(ctx, c.Delivery, slog.String("class", got.ErrorClass), slog.String("reason", got.Err))
	}
	switch {
	case recorded.Disabled:
		r.log.WarnContext(ctx, "callback endpoint was disabled", append(attrs, slog.String("reason", recorded.Endpoint.DisabledWhy))...)
	case recorded.Tripped:
		r.log.WarnContext(ctx, "callback endpoint keeps failing; its circuit breaker is open", append(attrs, slog.Int("trips", recorded.Endpoint.Health.Trips))...)
		r.alert(ctx, c.EndpointID)
	case recorded.Closed:
		r.log.InfoContext(ctx, "callback endpoint has recovered", attrs...)
	}
}
