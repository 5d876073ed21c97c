package notify

import (
	"math"
	"sync"
	"time"

	"countersign/db/slackstate"
	"countersign/internal/health"
	"countersign/internal/slack/webapi"
)

const (
	// failuresInARow is how many consecutive failures, over all methods, open the circuit.
	failuresInARow = 5
	// maxTrips is a trip count at which the pause has reached its maximum.
	maxTrips = 20
)

// breaker pauses all Slack calls while they would only fail. Package health counts the failures and times the pauses.
// breaker adds the probe: calls resume only after auth.test succeeds, so that no message is spent on testing Slack.
type breaker struct {
	limits health.Limits

	mu     sync.Mutex
	state  health.State
	status slackstate.SenderStatus // open until a probe succeeds
}

func newBreaker(first, longest time.Duration) *breaker {
	return &breaker{limits: health.Limits{
		Breaker: health.Breaker{Failures: failuresInARow, Within: math.MaxInt64, For: first, Most: longest},
	}}
}

// succeeded records a call that Slack responded to.
func (b *breaker) succeeded(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.status.Open {
		b.state = b.state.Done(true, now, b.limits)
	}
}

// failed records a failed call and reports whether that opened the circuit.
func (b *breaker) failed(now time.Time, e *webapi.Error) (opened bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.status.Open {
		return false // the call began before the circuit opened
	}
	if b.state = b.state.Done(false, now, b.limits); !b.state.Open(now) {
		return false
	}
	b.status = slackstate.SenderStatus{Open: true, Reason: e.Method + ": " + e.Code, Since: now, ProbeAt: b.state.OpenUntil}
	return true
}

// trip opens the circuit with the longest pause, for an error that an operator must fix. It reports whether the
// reason is new.
func (b *breaker) trip(now time.Time, reason string) (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	changed = !b.status.Open || b.status.Reason != reason
	if !b.status.Open {
		b.status.Since = now
	}
	b.state = health.State{OpenUntil: now.Add(b.limits.Breaker.Most), Trips: maxTrips}
	b.status.Open, b.status.Reason, b.status.ProbeAt = true, reason, b.state.OpenUntil
	return changed
}

// wait reports whether the circuit is open, and the time until the next probe.
func (b *breaker) wait(now time.Time) (wait time.Duration, open bool) {
	status := b.current()
	return max(0, status.ProbeAt.Sub(now)), status.Open
}

// probed records the result of a probe and reports whether calls may resume. The circuit is then half-open: if the
// next call fails, it opens again for twice as long.
func (b *breaker) probed(now time.Time, err error) (resumed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.state = b.state.Done(false, now, b.limits)
		b.status.ProbeAt = b.state.OpenUntil
		return false
	}
	b.state.OpenUntil, b.status = now, slackstate.SenderStatus{}
	return true
}

func (b *breaker) current() slackstate.SenderStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status
}
