package execute

import (
	"cmp"
	"io"
	"net/http"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/preset"
	"countersign/internal/upstream"
	"countersign/policy"
)

// defaultPause is how long a 429 without Retry-After pauses an upstream. It does not grow like the backoff of one call:
// a limiter without a burst takes only one call after each pause, however long that was.
const defaultPause = time.Second

// maxPause bounds the pause, because a Retry-After may be wrong, or may concern only one resource. The next call then finds
// out whether the limit still holds.
const maxPause = time.Minute

// rateLimit reports whether a response counts as a 429, and how long it asks to wait. body is its decoded body.
func rateLimit(got upstream.Result, body []byte, u policy.Upstream) (limited bool, wait time.Duration) {
	if got.Success {
		return false, 0
	}
	limit := got.RateLimit
	if got.Status == http.StatusTooManyRequests || limit.Announced && preset.LimitsRateWith(u.Preset, got.Status) {
		return true, cmp.Or(limit.RetryAfter, limit.Reset)
	}
	if wait := preset.RateLimitInBody(u.Preset, got.Status, body); wait > 0 {
		return true, wait
	}
	return false, limit.RetryAfter
}

// pauseAfter makes the end of the attempt pause the upstream, if the outcome is a 429.
func (x *execution) pauseAfter(o approvals.Outcome) {
	i := slices.IndexFunc(x.lanes, func(l db.Lane) bool { return l.Pausable })
	if i >= 0 && o.RateLimited {
		x.lanes[i].PauseFor = min(cmp.Or(o.RetryAfter, defaultPause), maxPause)
	}
}

// outcomeSink returns a sink that passes on only a response that is sure to be the ticket's outcome. Any other client reads
// the outcome from the ticket. earlier are the attempts before this one.
func outcomeSink(sink Sink, earlier approvals.Attempts, plan approvals.Plan, u policy.Upstream) Sink {
	failedBefore := slices.ContainsFunc(earlier, func(a approvals.Attempt) bool { return a.Status() >= http.StatusInternalServerError })
	switch {
	case sink == nil, earlier.Unanswered():
		return nil
	case len(plan.RetryOn) == 0:
		return sink
	}
	return retrySink{Sink: sink, plan: plan, preset: u.Preset, failedBefore: failedBefore}
}

// retrySink discards a response after which the call may be sent again.
type retrySink struct {
	Sink
	plan   approvals.Plan
	preset string
	// failedBefore means that an earlier attempt may have taken effect, which an error in this one would hide.
	failedBefore bool
}

func (s retrySink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	if s.plan.RetriesOn(status) || preset.LimitsRateWith(s.preset, status) || s.failedBefore && status >= http.StatusBadRequest {
		return io.Discard
	}
	return s.Sink.Head(status, headers, length)
}
