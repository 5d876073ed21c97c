package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/riverqueue/river"

	"countersign/db/callbacks"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/internal/egress"
	"countersign/internal/health"
	"countersign/jobs/crashpoint"
	"countersign/policy"
)

const (
	// offerDelay is the pause before a callback is offered to other processes.
	offerDelay = 300 * time.Millisecond
	// recordTimeout bounds recording an attempt, with retries every recordRetry.
	recordTimeout = 20 * time.Second
	recordRetry   = 300 * time.Millisecond
	// claimMargin is how much longer a claim lasts than its attempt and the recording.
	claimMargin = 10 * time.Second
	// deliverMoreFor is how long a job goes on to post other callbacks that are due at its endpoint.
	deliverMoreFor = 30 * time.Second
	// requeueTimeout bounds inserting jobs for the remaining callbacks. requeueJobs is how many are inserted: the
	// usual concurrency of an endpoint, because several jobs may end together.
	requeueTimeout = 5 * time.Second
	requeueJobs    = 4
	// maxTokenWait is how long a job waits for its endpoint's rate limit.
	maxTokenWait = time.Second
	// maxEarly is how early a job may run because of clock differences. An earlier job is a duplicate and is dropped,
	// because the next attempt has its own job.
	maxEarly = 5 * time.Second
	// The shortest and longest wait after a callback failed for a reason on our side.
	minLocalRetry = 30 * time.Second
	maxLocalRetry = 5 * time.Minute
	// unlistedRetry is how soon a callback is tried again if this process does not know its origin. Another may.
	unlistedRetry = 2 * time.Second
	// missingCallerGrace is how old a callback must be before it is given up for a missing caller. The edit may be undone.
	missingCallerGrace = 24 * time.Hour
	// tripsToDisable is how often in a row an endpoint's circuit breaker opens before the endpoint is disabled.
	tripsToDisable = 10
)

// deliver is the worker of the deliver job. It posts one callback if the endpoint has room, then others that are due
// there. A callback that cannot be sent now waits in its row without a job. The next job that finishes at that
// endpoint, or the sweep, picks it up.
func (r *Runner) deliver(ctx context.Context, args DeliverArgs) error {
	until := r.cfg.Now().Add(deliverMoreFor)
	c, err := r.claimDelivery(ctx, callbacks.Wanted{TicketID: args.TicketID, Seq: args.Seq})
	if err != nil {
		return err
	}
	if c.Admission == callbacks.TooEarly && c.Wait <= maxEarly {
		return river.JobSnooze(c.Wait)
	}
	for c.Admission == callbacks.Admitted || c.Admission == callbacks.Unreadable {
		waiting, err := r.post(ctx, c)
		if err != nil || !waiting {
			return ignoreRefusal(err)
		}
		if !r.cfg.Now().Before(until) || ctx.Err() != nil || r.executor.Stopping() {
			return r.requeueDue(ctx, c.EndpointID)
		}
		if c, err = r.claimNext(ctx, c.EndpointID); err != nil {
			return err
		}
	}
	if c.Admission == callbacks.Elsewhere {
		sleep.For(ctx, offerDelay)
		return r.offer(ctx, c.Delivery)
	}
	if c.Admission == callbacks.Unlisted {
		return r.unlisted(ctx, c)
	}
	if c.Admission == callbacks.Shut && c.Endpoint.Verification == callbacks.Unverified { // no submit has waited for a default callback's challenge
		_, err = r.store.WantVerification(ctx, c.Endpoint.Caller, c.Endpoint.Origin, c.URL)
	}
	return err
}

// unlisted handles a callback whose origin this process's configuration lacks.
func (r *Runner) unlisted(ctx context.Context, c callbacks.DeliveryClaim) error {
	if left := r.cfg.UnlistedGrace - c.Age; left > 0 {
		return river.JobSnooze(min(left, unlistedRetry))
	}
	if _, known := r.cfg.Policy().Caller(c.Caller); !known && c.Age < missingCallerGrace {
		return r.store.PostponeDelivery(ctx, c.Delivery, r.localRetryWait(c.Delivery))
	}
	return ignoreRefusal(r.giveUp(ctx, c.Delivery, "the caller may not send callbacks there any more"))
}

// requeueDue inserts jobs for the callbacks that are due at an endpoint, so that they need not wait for the sweep.
func (r *Runner) requeueDue(ctx context.Context, endpointID string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(requeueTimeout))
	defer cancel()
	return r.enqueueDeliveries(ctx, func(ctx context.Context) ([]callbacks.Waiting, error) {
		return r.store.DueAt(ctx, endpointID, requeueJobs)
	})
}

// claimNext claims the oldest due callback of an endpoint. It waits briefly for the endpoint's rate limit, and holds no
// slot meanwhile.
func (r *Runner) claimNext(ctx context.Context, endpointID string) (callbacks.DeliveryClaim, error) {
	c, err := r.claimDelivery(ctx, callbacks.Wanted{EndpointID: endpointID})
	if err == nil && c.Admission == callbacks.Resting && c.Wait <= maxTokenWait && !c.Endpoint.Health.Open(r.store.Now()) {
		sleep.For(ctx, c.Wait)
		c, err = r.claimDelivery(ctx, callbacks.Wanted{EndpointID: endpointID})
	}
	return c, err
}

func (r *Runner) claimDelivery(ctx context.Context, w callbacks.Wanted) (callbacks.DeliveryClaim, error) {
	terms := termsOf(r.cfg.Policy())
	return r.store.ClaimDelivery(ctx, w, r.id, func(d callbacks.Delivery) callbacks.Terms {
		t := terms(d)
		t.Elsewhere = r.unreachable.is(d.EndpointID, r.cfg.Now())
		return t
	})
}

// termsOf returns a function that looks up the configured limits of a delivery's endpoint.
func termsOf(config *policy.Config) func(callbacks.Delivery) callbacks.Terms {
	return func(d callbacks.Delivery) callbacks.Terms {
		_, e, ok := endpointOf(config, d.Caller, d.URL)
		return callbacks.Terms{
			Listed: ok, Waived: e.Waived, Concurrency: e.Concurrency, Limits: limitsOf(e), Lease: headersTimeout(e) + e.Timeout + recordTimeout + claimMargin,
		}
	}
}

func limitsOf(e policy.Endpoint) health.Limits {
	return health.Limits{Rate: health.Rate{N: e.Rate.N, Per: e.Rate.Per}, Breaker: health.Endpoints()}
}

// endpointOf checks a callback URL against the current egress rules and the caller's origins. An origin that was
// removed gets no more callbacks.
func endpointOf(config *policy.Config, caller, address string) (policy.Caller, policy.Endpoint, bool) {
	c, ok := config.Caller(caller)
	if !ok {
		return c, policy.Endpoint{}, false
	}
	e := config.Egress.Callbacks
	u, err := egress.CheckURL(address, egress.Policy{
		AllowLoopback: e.AllowLoopback, AllowHTTP: e.AllowHTTP, AllowPrefixes: e.AllowPrefixes, AllowPorts: e.AllowPorts,
	})
	if err != nil {
		return c, policy.Endpoint{}, false
	}
	endpoint, ok := c.Endpoint(egress.Origin(u))
	return c, endpoint, ok
}

// post makes the attempt for a claim and records the result: delivered, scheduled for a retry, or exhausted. If this
// process dies in between, the receiver sees the callback twice, with the same id. waiting reports whether more
// callbacks are due at the endpoint.
func (r *Runner) post(ctx context.Context, c callbacks.DeliveryClaim) (waiting bool, err error) {
	if c.Admission == callbacks.Unreadable {
		r.log.ErrorContext(ctx, "cannot decrypt a callback, so it is postponed; check that the keyset has all keys", slog.String("ticket_id", c.TicketID), slog.String("message_id", c.MessageID))
		return true, nil
	}
	crashpoint.Hit("deliver.claimed")
	config := r.cfg.Policy()
	caller, e, ok := endpointOf(config, c.Caller, c.URL)
	if !ok { // removed since the claim
		return false, r.store.ReleaseDelivery(ctx, c.Delivery, 0)
	}
	got := r.attempt(ctx, config, caller, e, c)
	crashpoint.Hit("deliver.sent")
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	switch {
	case ctx.Err() != nil && got.Class != egress.Delivered: // we cancelled the attempt, so it does not count
		return false, r.store.ReleaseDelivery(detached, c.Delivery, 0)
	case got.Ours:
		r.log.WarnContext(ctx, "cannot send a callback because of a local problem; it will be retried", slog.String("ticket_id", c.TicketID),
			slog.String("endpoint_id", c.EndpointID), slog.String("class", got.ErrorClass), slog.Any("error", got.Cause))
		return false, r.store.ReleaseDelivery(detached, c.Delivery, r.localRetryWait(c.Delivery))
	case got.Unreached && r.passToOthers(detached, c):
		return false, nil
	}
	return r.finishAttempt(detached, c, e, got)
}

// localRetryWait is the wait after a callback failed for a reason on our side: a tenth of its age. Such a failure is
// not the receiver's fault, so it never exhausts the callback.
func (r *Runner) localRetryWait(d callbacks.Delivery) time.Duration {
	return min(max(r.store.Now().Sub(d.CreatedAt)/10, minLocalRetry), maxLocalRetry)
}

// attempt signs and posts a callback. A failure to prepare it is not charged to the receiver.
func (r *Runner) attempt(ctx context.Context, config *policy.Config, caller policy.Caller, e policy.Endpoint, d callbacks.DeliveryClaim) egress.AttemptResult {
	a, err := r.prepareAttempt(ctx, config, caller, e)
	var unusable *unusableError
	if errors.As(err, &unusable) {
		return egress.AttemptResult{Verdict: egress.Verdict{Class: egress.Blocked}, Err: unusable.Error(), ErrorClass: egress.ErrorInvalid}
	}
	if err != nil {
		return egress.AttemptResult{Verdict: egress.Verdict{Class: egress.Failed, Retry: true}, Ours: true, Cause: err}
	}
	a.URL, a.ID, a.Body, a.Number, a.Trigger = d.URL, d.MessageID, d.Payload, d.Attempts+1, egress.Trigger(d.Trigger)
	a.Traceparent, a.EndpointID = d.Traceparent, callbacks.EndpointID(caller.Name, e.Origin)
	got := r.cfg.Deliverer.Do(ctx, a)
	if got.Cause != nil {
		r.log.InfoContext(ctx, "callback attempt failed", slog.String("ticket_id", d.TicketID),
			slog.String("message_id", d.MessageID), slog.Int("attempt", a.Number), slog.Int("status", got.Status),
			slog.String("class", got.ErrorClass), slog.Any("error", got.Cause))
	}
	return got
}
