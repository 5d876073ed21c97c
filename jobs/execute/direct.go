package execute

import (
	"context"
	"errors"
	"io"
	"time"

	"countersign/approvals"
	"countersign/policy/accesscall"
)

var (
	// ErrNotDirect means that [Executor.Direct] did not make the call. The ticket is not approved, another worker has
	// claimed it, its upstream is at a limit, calls are halted, or this process is stopping. The ticket continues as
	// any other would.
	ErrNotDirect = errors.New("the call was not made directly")
	// ErrIncomplete means that the call was made and recorded, but the sink did not get the whole response body. The
	// response broke off, or the sink returned an error.
	ErrIncomplete = errors.New("the response was not streamed completely")
)

// Sink receives an upstream's response as it arrives. A Write error ends the streaming, but the result is still recorded.
type Sink = accesscall.Sink

// Direct makes an approved ticket's call in this process, without a job, and streams the response to sink. It commits
// the same claim and send intent as a job, and has the same timeout. Cancelling ctx does not cancel the call: a caller
// that disconnects finds the result in the ticket. It only limits a stream to the upstream's timeout.
//
// Direct returns nil once the attempt is recorded. sink was not called if there was no response, or one that may not be the
// ticket's outcome. ErrIncomplete means that the outcome is recorded but the body was cut short. ErrNotDirect means
// that the call was not made here and sink was not called.
//
// No job takes over a call that awaits a request, so its request must call Direct again after ErrNotDirect. That call is not
// started after ctx has ended, if people approved it or if it never queues.
//
// If [Executor.SubmitDirect] has committed the send intent, Direct continues from there.
func (e *Executor) Direct(ctx context.Context, ticketID string, sink Sink) error {
	d, submitted := e.takeSubmitted(ticketID)
	if !submitted {
		d = e.newDirectCall(ctx, ticketID)
		if !d.register() || e.callsHalted(d.ctx) { //nolint:contextcheck // the call outlives ctx
			d.close(ctx)
			e.enqueueExecute(ctx, []string{ticketID})
			return ErrNotDirect
		}
	}
	streaming, endStream := context.WithCancel(ctx)
	defer endStream()
	defer context.AfterFunc(e.directCalls.accepting(), endStream)() //nolint:contextcheck // it ends with the process
	d.client.sink, d.client.gone = directSink{sink, d.timeout}, streaming.Done()

	r := d.run(d.ctx)                      //nolint:contextcheck // the call outlives ctx
	e.runQueued(ctx, r.freed, time.Time{}) // as jobs, because the caller is waiting
	if r.attempted {
		return r.err
	}
	if r.need.needsJob() && !d.needsRequest {
		e.enqueueExecute(ctx, []string{ticketID})
	}
	return errors.Join(ErrNotDirect, r.err)
}

// directCall is an execution without a job.
type directCall struct {
	*Execution
	ctx     context.Context //nolint:containedctx // it outlives the request
	timeout *time.Timer     // cancels ctx
	cancel  context.CancelFunc
}

func (e *Executor) newDirectCall(ctx context.Context, id string) *directCall {
	d := &directCall{Execution: e.newExecution(id, client{direct: true})}
	d.ctx, d.timeout, d.cancel = e.directContext(ctx)
	d.cleanups = append(d.cleanups, d.cancel)
	return d
}

// register makes a shutdown wait for the call. It returns false if the process is stopping.
func (d *directCall) register() bool {
	leave, ok := d.e.directCalls.enter(d.cancel)
	if ok {
		d.cleanups = append(d.cleanups, leave)
	}
	return ok
}

// directContext returns the context of a direct call, which outlives its request, and the timer that cancels it.
func (e *Executor) directContext(ctx context.Context) (context.Context, *time.Timer, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	timeout := time.AfterFunc(e.DirectTimeout+e.LongCallExtra(), cancel)
	return ctx, timeout, func() { timeout.Stop(); cancel() }
}

// enterDirect registers a direct call, and takes a place in its upstream's share. The caller must call leave when it ends.
func (e *Executor) enterDirect(ctx context.Context, cancel context.CancelFunc, s *shares, upstream string) (leave func(), ok bool) {
	release, ok := s.take(ctx, upstream, e.Now())
	if !ok {
		return nil, false
	}
	unregister, ok := e.directCalls.enter(cancel)
	if !ok {
		release()
		return nil, false
	}
	return func() { release(); unregister() }, true
}

// directSink is the sink of a direct call.
type directSink struct {
	Sink
	timeout *time.Timer // cancels the call
}

// Head stops the call's timeout, which would cut off a stream. The upstream's own timeouts bound the rest.
func (s directSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	s.timeout.Stop()
	return s.Sink.Head(status, headers, length)
}
