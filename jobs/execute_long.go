package jobs

import (
	"io"
	"time"

	"countersign/approvals"
)

// shortCall is the longest upstream timeout that executeTimeout and longestJob have room for.
const shortCall = 50 * time.Second

// longCallExtra returns how much longer a job may run because an upstream has a timeout above shortCall. A claim needs
// no such allowance: it lasts as long as its worker's heartbeat.
func (r *Runner) longCallExtra() time.Duration {
	var extra time.Duration
	upstreams := r.cfg.Policy().Upstreams
	for i := range upstreams {
		extra = max(extra, upstreams[i].Timeout-shortCall)
	}
	return extra
}

// directSink is the sink of a direct call.
type directSink struct {
	AnswerSink
	timeout   *time.Timer // cancels the call
	streamEnd <-chan struct{}
}

// Head stops the call's timeout, which would cut off a stream. The upstream's own timeouts bound the rest.
func (s directSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	s.timeout.Stop()
	return s.AnswerSink.Head(status, headers, length)
}

// streamEnd returns a channel that is closed when the call's client has left or this process is stopping.
func (x *execution) streamEnd() <-chan struct{} {
	if s, ok := x.sink.(directSink); ok {
		return s.streamEnd
	}
	return x.r.directCalls.accepting().Done()
}
