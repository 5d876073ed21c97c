package execute

import (
	"cmp"
	"io"
	"net/http"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/internal/call/preset"
	"countersign/internal/egress"
	"countersign/jobs/upstream"
	"countersign/policy"
)

// defaultPause is how long a 429 without Retry-After pauses an upstream. It does not grow like the backoff of one call:
// a limiter without a burst takes only one call after each pause, however long that was.
const defaultPause = time.Second

// maxPause bounds the pause, because a Retry-After may be wrong, or may concern only one resource. The next call then finds
// out whether the limit still holds.
const maxPause = time.Minute

// withRetryAdvice adds what a response says about another attempt to its outcome.
func (x *Execution) withRetryAdvice(o approvals.Outcome, got upstream.Result, response approvals.Result) approvals.Outcome {
	u, plan, limit := x.call.Upstream, x.ticket.Plan, got.RateLimit
	o.Final = preset.RefusesRetry(u.Preset, response)
	if !got.Success {
		announced := limit.Announced && preset.LimitsRateWith(u.Preset, got.Status)
		o.RateLimited = got.Status == http.StatusTooManyRequests || announced || preset.RateLimitInBody(u.Preset, got.Status, response.Body)
		o.RetryAfter = limit.RetryAfter
	}
	retriedAs429 := o.RateLimited && plan.RetriesOn(http.StatusTooManyRequests)
	if plan.RetryThrottled && preset.KnowsThrottling(u.Preset) && !retriedAs429 {
		o.Throttled = o.RateLimited || got.Size <= preset.MaxThrottledBody && u.Throttled(x.ticket.Call, response)
	}
	if o.RateLimited || o.Throttled {
		o.RetryAfter = cmp.Or(limit.RetryAfter, limit.Reset)
		if !limit.Announced {
			o.RetryAfter = preset.UnannouncedWait(u.Preset)
		}
	}
	return o
}

// pauseAfter says what the end of the attempt does to the pause of the upstream's other calls.
func (x *Execution) pauseAfter(o approvals.Outcome) {
	i := slices.IndexFunc(x.lanes, func(l execution.Lane) bool { return l.Pausable })
	if i < 0 || o.Result == nil {
		return
	}
	switch lane, u := &x.lanes[i], x.call.Upstream; {
	case o.Throttled, o.RateLimited && u.RetriesOn(http.StatusTooManyRequests):
		lane.PauseFor = min(cmp.Or(o.RetryAfter, defaultPause), maxPause)
	case o.Result.Status == http.StatusUnauthorized && u.RetriesOn(http.StatusUnauthorized) && !o.Final:
		lane.PauseFor, lane.Probe = x.e.MaxPostpone, true
	default:
		lane.EndProbes = true
	}
}

// outcomeSink returns a sink that passes on only a response that is sure to be the ticket's outcome. Any other client reads
// the outcome from the ticket. earlier are the attempts before this one.
func outcomeSink(sink Sink, earlier approvals.Attempts, t approvals.Ticket, u policy.Upstream) Sink {
	failedBefore := slices.ContainsFunc(earlier, func(a approvals.Attempt) bool { return a.Status() >= http.StatusInternalServerError })
	switch {
	case sink == nil, earlier.Unanswered():
		return nil
	case !t.Plan.HasRetryOn():
		return sink
	}
	return retrySink{Sink: sink, ticket: t, upstream: u, failedBefore: failedBefore}
}

// retrySink discards a response after which the call may be sent again.
type retrySink struct {
	Sink
	ticket   approvals.Ticket
	upstream policy.Upstream
	// failedBefore means that an earlier attempt may have taken effect, which an error in this one would hide.
	failedBefore bool
}

func (s retrySink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	plan := s.ticket.Plan
	mayCountAs429 := status == http.StatusTooManyRequests && plan.RetryThrottled || preset.LimitsRateWith(s.upstream.Preset, status)
	switch {
	case plan.RetriesOn(status), mayCountAs429, s.failedBefore && status >= http.StatusBadRequest:
		return io.Discard
	case plan.RetryThrottled && s.upstream.MayThrottle(s.ticket.Call, status):
		return &largeOnly{
			limit: min(preset.MaxThrottledBody, s.upstream.MaxResponseBytes),
			open:  func() io.Writer { return s.Sink.Head(status, headers, length) },
		}
	}
	return s.Sink.Head(status, headers, length)
}

// largeOnly passes a body on only once it is over a limit. A smaller one may be a rate limit, and is stored in full if not.
type largeOnly struct {
	limit int64
	open  func() io.Writer
	start []byte
	to    io.Writer
}

func (w *largeOnly) Write(p []byte) (int, error) {
	if w.to == nil {
		if int64(len(w.start)+len(p)) <= w.limit {
			w.start = append(w.start, p...)
			return len(p), nil
		}
		w.to = w.open()
		if _, err := w.to.Write(w.start); err != nil {
			return 0, err
		}
	}
	return w.to.Write(p)
}

// Complete implements [egress.Completer].
func (w *largeOnly) Complete() {
	if to, ok := w.to.(egress.Completer); ok {
		to.Complete()
	}
}
