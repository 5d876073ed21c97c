package execute

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/internal/call/accesscall"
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

// cancelGrace is how long Stop waits for cancelled direct calls to record their outcome.
const cancelGrace = 5 * time.Second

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
// No job takes over a call that awaits a request, so its request must call Direct again after ErrNotDirect. If people
// approved that call, it is not started after ctx has ended.
//
// If [Executor.SubmitDirect] has started the call, Direct only receives its response.
func (e *Executor) Direct(ctx context.Context, ticketID string, sink Sink) error {
	if started, ok := e.submittedCalls.LoadAndDelete(ticketID); ok {
		return started.(*submittedCall).receive(ctx, sink)
	}
	streaming, endStream := context.WithCancel(ctx)
	defer endStream()
	ctx, timeout, cancel := e.directContext(ctx)
	defer cancel()
	leave, ok := e.directCalls.enter(cancel)
	if ok && e.callsHalted(ctx) {
		leave()
		ok = false
	}
	if !ok {
		e.enqueueExecute(ctx, []string{ticketID})
		return ErrNotDirect
	}
	defer leave()
	defer context.AfterFunc(e.directCalls.accepting(), endStream)() //nolint:contextcheck // it ends with the process
	r := e.executeLocked(ctx, ticketID, client{sink: directSink{sink, timeout}, gone: streaming.Done()})
	e.runQueued(ctx, r.freed, time.Time{}) // as jobs, because the caller is waiting
	if r.attempted {
		return r.err
	}
	if r.need.needsJob() {
		e.enqueueExecute(ctx, []string{ticketID})
	}
	return errors.Join(ErrNotDirect, r.err)
}

// directContext returns the context of a direct call, which outlives its request, and the timer that cancels it.
func (e *Executor) directContext(ctx context.Context) (context.Context, *time.Timer, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	timeout := time.AfterFunc(Timeout+e.LongCallExtra(), cancel)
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

// directCalls tracks the running direct calls. It accepts calls between Start and Stop.
type directCalls struct {
	mu      sync.Mutex
	open    bool
	life    context.Context //nolint:containedctx // ends when new calls are refused
	end     context.CancelFunc
	next    int
	cancels map[int]context.CancelFunc
	running sync.WaitGroup
}

func (d *directCalls) accept() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open, d.cancels = true, make(map[int]context.CancelFunc)
	d.life, d.end = context.WithCancel(context.Background())
}

// accepting returns a context that ends when new calls are refused. Only a call that has entered may use it.
func (d *directCalls) accepting() context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.life
}

// enter reports whether new calls are accepted. The caller must call leave when it ends.
func (d *directCalls) enter(cancel context.CancelFunc) (leave func(), ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.open {
		return nil, false
	}
	n := d.next
	d.next++
	d.cancels[n] = cancel
	d.running.Add(1)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.cancels, n)
		d.running.Done()
	}, true
}

// stopping reports whether new calls are refused.
func (d *directCalls) stopping() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.open
}

func (d *directCalls) refuse() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open {
		d.end()
	}
	d.open = false
}

// drain waits for the running calls. If ctx ends first, it cancels them, waits briefly for their outcomes to be
// recorded, and returns ctx's error.
func (d *directCalls) drain(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.running.Wait()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	d.cancelAll()
	grace := time.NewTimer(cancelGrace)
	defer grace.Stop()
	select {
	case <-done:
	case <-grace.C:
	}
	return fmt.Errorf("direct calls were cancelled: %w", ctx.Err())
}

func (d *directCalls) cancelAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, cancel := range d.cancels {
		cancel()
	}
}
