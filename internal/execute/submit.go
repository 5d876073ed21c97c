package execute

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/upstream"
)

// attachTimeout is how long a call that SubmitDirect has started keeps its response for Direct.
const attachTimeout = 10 * time.Second

// SubmitDirect is [db.Store.Submit] for a request that calls [Executor.Direct] next. If the call is allowed and can be sent
// at once, one transaction commits the ticket, its claim and its send intent, and the returned ticket is executing.
// Direct then only receives the response.
//
// The commit starts the call, and not the request. So the call is sent even if SubmitDirect returns an error, or if Direct
// is never called. But under on_repeat, an error means that the call is never sent, so its client may retry.
func (e *Executor) SubmitDirect(ctx context.Context, req db.SubmitRequest) (db.SubmitResult, error) {
	if s := req.Submission; !req.Direct || s.Supersedes != "" || len(upstream.Lanes(e.Policy(), s.Call.Upstream, s.Caller)) > 0 {
		return e.Store.Submit(ctx, req)
	}
	c := &submittedCall{req: req, submitted: make(chan submitted), attached: make(chan struct{}), done: make(chan struct{})}
	c.streaming, c.endStream = context.WithCancel(context.WithoutCancel(ctx))
	go c.run(ctx, e)
	select {
	case s := <-c.submitted:
		return s.result, s.err
	case <-ctx.Done():
		return db.SubmitResult{}, fmt.Errorf("submit: %w", ctx.Err())
	}
}

// submittedCall is a call of SubmitDirect. It is the sink of its own execution, and passes the response on to the sink
// that Direct attaches.
type submittedCall struct {
	req db.SubmitRequest

	// submitted has no buffer, so its sender knows whether the request has got the value.
	submitted chan submitted

	attachOnce sync.Once
	attached   chan struct{}   // closed when sink is set
	sink       Sink            // nil if no request wants the response
	streaming  context.Context //nolint:containedctx // ends when the client has left
	endStream  context.CancelFunc
	abandon    *time.Timer // gives up on Direct

	done chan struct{} // closed when err is set
	err  error
}

// submitted is the result of the submit.
type submitted struct {
	result db.SubmitResult
	err    error
}

// tell passes the result to the request, and reports whether that now waits for the ticket.
func (c *submittedCall) tell(ctx context.Context, s submitted) (waits bool) {
	select {
	case c.submitted <- s:
		return s.err == nil
	case <-ctx.Done():
		return false
	}
}

// run submits the ticket, and makes its call if the send intent was committed with it.
func (c *submittedCall) run(submitCtx context.Context, e *Executor) {
	defer close(c.done)
	defer c.endStream()
	ctx, timeout, cancel := e.directContext(submitCtx)
	defer cancel()
	id := c.req.Submission.ID
	x := e.newExecution(id, client{sink: directSink{c, timeout}, gone: c.streaming.Done()})
	x.freshness.notNeeded = true // an allowed call has no approvers

	// The slot and the lock are taken only for an intent, so that queued submits use up neither.
	var leave func()
	release := func() {
		x.memory.shrink(0)
		if leave != nil {
			e.unlock(ctx, id)
			leave()
		}
	}
	enter := func() (admitted bool) {
		if name := c.req.Submission.Call.Upstream; leave == nil && x.reserveMemory(ctx, name, 0) {
			if leave, admitted = e.enterDirect(ctx, cancel, e.directShares, name); admitted {
				e.executing.tryLock(id) // the id is new, so the lock is free
			}
		}
		return leave != nil
	}
	var last decision
	var s submitted
	s.result, s.err = e.Store.SubmitAndBegin(submitCtx, c.req, func(t approvals.Ticket, now time.Time) approvals.Transition {
		last = x.decideAtOpen(ctx, t, now)
		if last.intent && !enter() {
			last = decision{}
		}
		return last.transition
	})
	x.lastDecision = last

	switch t := s.result.Ticket; {
	case s.err == nil && t.ID == id && last.intent && x.hasOwnIntent(last.claim, t):
		x.adopt(last, t)
		c.abandon = time.AfterFunc(attachTimeout, func() { e.submittedCalls.Delete(id); c.attach(nil) })
		e.submittedCalls.Store(id, c)
	case s.err == nil || !last.intent: // otherwise the commit may have succeeded
		release() // first, because Direct needs the lock
		c.tell(submitCtx, s)
		return
	}
	defer release()
	defer context.AfterFunc(e.directCalls.accepting(), c.endStream)() //nolint:contextcheck // it ends with the process
	waits := c.tell(submitCtx, s)
	if !waits {
		c.attach(nil) // the request reads the stored response if it finds the ticket
	}
	c.err = c.send(ctx, x, waits)
	if c.err != nil && !errors.Is(c.err, ErrIncomplete) && approvals.ErrorCode(c.err) == "" {
		e.Log.WarnContext(ctx, "cannot make an allowed call; the sweep will check its ticket", slog.String("ticket_id", id), slog.Any("error", c.err))
	}
}

// decideAtOpen returns the claim and the send intent for a ticket that is being opened, if that is all the call needs.
// For any other call it returns the zero value. That call is left to Direct, which also records a refusal.
func (x *execution) decideAtOpen(ctx context.Context, t approvals.Ticket, now time.Time) decision {
	if t.Plan.Action != approvals.ActionAllow {
		return decision{}
	}
	d, err := x.decide(ctx, decision{}, t, func() error { return nil }, now) // no row exists yet that could have been changed
	if err != nil || !d.intent || len(d.claim.lanes) > 0 {
		return decision{}
	}
	return d
}

// send makes the call. If the commit's response was lost, it first finds out whether the ticket exists.
func (c *submittedCall) send(ctx context.Context, x *execution, requestWaits bool) (err error) {
	defer func() { // no job's worker recovers this goroutine
		if p := recover(); p != nil {
			err = fmt.Errorf("the stored ticket is inconsistent: %v", p)
		}
	}()
	first := stepSend
	if x.stage != begun {
		began := x.e.Now()
		err := x.e.untilAvailable(ctx, func(ctx context.Context) error { return x.e.Store.AwaitSubmit(ctx, c.req) })
		if err != nil {
			return err
		}
		first = stepClaim // it finds the intent
		if x.e.Now().Sub(began) > x.e.BeginTimeout {
			first = stepConfirm
		}
	}
	if !requestWaits && x.lastDecision.transition.Ticket.SentOnRepeat() {
		first = stepConfirm // it records the call as not sent, because no request waits
	}
	return x.run(ctx, first).err
}

// attach sets the sink, unless one is set. nil means that no request wants the response.
func (c *submittedCall) attach(sink Sink) {
	c.attachOnce.Do(func() {
		c.sink = sink
		if sink == nil {
			c.endStream()
		}
		close(c.attached)
	})
}

// receive is Direct for a call that has started.
func (c *submittedCall) receive(ctx context.Context, sink Sink) error {
	c.abandon.Stop()
	c.attach(sink)
	defer context.AfterFunc(ctx, c.endStream)()
	<-c.done
	return c.err
}

// Head implements Sink.
func (c *submittedCall) Head(status int, headers []approvals.Header, length int64) io.Writer {
	if <-c.attached; c.sink == nil {
		return io.Discard
	}
	return c.sink.Head(status, headers, length)
}
