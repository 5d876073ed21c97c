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
	"countersign/audit"
	"countersign/db/execution"
	"countersign/internal/egress"
	"countersign/internal/incident"
	"countersign/jobs/upstream"
	"countersign/policy"
	"countersign/policy/accesscall"
)

const (
	// maxAccessCalls is how many calls without a ticket this process makes to one upstream at once.
	maxAccessCalls = 1024
	// accessBuffer is how much of a response egress may hold. Nothing is stored, and the stream gets all of it.
	accessBuffer = 4 << 10
)

// Admission is the place of a call without a ticket among this process's direct calls, and in its lanes.
type Admission struct {
	stopped context.Context //nolint:containedctx // ends when Stop cancels the running calls
	// Release frees the place and gives it to a queued ticket. It works even if the client has left.
	Release func(execution.CallHealth)
}

// Admit applies the limits to a call without a ticket. Call Release even after an error.
func (e *Executor) Admit(ctx context.Context, config *policy.Config, upstream, caller string) (Admission, error) {
	stopped, stop := context.WithCancel(context.WithoutCancel(ctx))
	leave, ok := e.enterDirect(ctx, stop, e.accessShares, upstream)
	if !ok {
		stop()
		return Admission{Release: func(execution.CallHealth) {}}, accesscall.ErrBusy
	}
	slot, err := e.Sender.Admit(ctx, config, upstream, caller)
	return Admission{stopped: stopped, Release: func(health execution.CallHealth) {
		defer stop()
		defer leave()
		if e.Sender.Release(stopped, slot, health) {
			e.runQueued(stopped, slot.Lanes, time.Time{})
		}
	}}, err
}

// accessCall is a call that has an access record and no ticket.
type accessCall struct {
	Admission
	e       *Executor
	request accesscall.Request
	record  execution.Access
	sink    accesscall.Sink
	began   time.Time
	ended   sync.Once
}

// BeginAccess admits a call that gets no ticket, and commits its access record. It waits a few seconds for the limits of
// the upstream and the caller.
//
// Errors: a *execution.NoRoomError, and those of [db.Store.RecordAccess]. It also fails while this process is stopping or full.
func (e *Executor) BeginAccess(ctx context.Context, request accesscall.Request) (_ accesscall.Call, err error) {
	a := &accessCall{e: e, request: request}
	a.Admission, err = e.Admit(ctx, request.Config, request.Record.Upstream, request.Record.Caller)
	if err == nil {
		a.record, err = e.store.RecordAccess(ctx, request.Record)
	}
	if full, ok := errors.AsType[*execution.NoRoomError](err); ok && full.Open {
		e.noteLoss(&incident.Observation{Upstream: request.Record.Upstream, At: e.store.Now(), Cause: incident.BreakerOpen})
	}
	if err != nil {
		go a.Release(execution.Nothing) // the database may be down, and the client is waiting
		return accesscall.Call{}, err
	}
	return accesscall.Call{ID: a.record.ID(), Send: a.send}, nil
}

// send implements [accesscall.Call].Send.
func (a *accessCall) send(ctx context.Context, sink accesscall.Sink) error {
	got := upstream.Result{Health: execution.Nothing}
	defer func() { a.Release(got.Health) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.stopped, cancel)() //nolint:contextcheck // the call also ends when the Executor stops
	a.sink, a.began = sink, a.e.Now()
	u, _ := a.request.Config.Upstream(a.request.Call.Upstream)
	u.MaxResponseBytes = accessBuffer
	got = a.e.Sender.Send(ctx, &upstream.Call{Upstream: u, Request: a.request.Call, Reuse: true, Sink: a, StreamEnd: a.e.directCalls.accepting().Done()})
	a.e.noteLoss(got.Observation)
	responded := got.Kind == egress.Answered
	if responded {
		a.end(audit.AccessResult{Status: got.Status})
	}
	switch {
	case got.Stream != nil:
		return awaitStream(got)
	case responded && !got.Truncated: // an empty body in an encoding that egress cannot decode
		sink.Head(got.Status, upstream.Headers(got.Headers), 0)
		return nil
	case got.ErrorClass != egress.ErrorCanceled:
		a.e.LogFailure(ctx, slog.String("access_record", a.record.ID()), u.Name, got)
	}
	a.end(audit.AccessResult{Error: got.ErrorClass})
	return &accesscall.Failure{Class: got.ErrorClass, Sent: got.Kind != egress.NotSent, Responded: responded}
}

// noteLoss counts a call without a ticket for its upstream's incident, if the observation is a failure. observation may be nil.
func (e *Executor) noteLoss(seen *incident.Observation) {
	if loss := seen.AllowedLoss(); loss != nil {
		e.store.Observe(*loss)
	}
}

// Head records the status when the response begins, because a stream may run for hours.
func (a *accessCall) Head(status int, headers []approvals.Header, length int64) io.Writer {
	a.end(audit.AccessResult{Status: status})
	return a.sink.Head(status, headers, length)
}

// end adds the result to the record. Only the first result counts.
func (a *accessCall) end(result audit.AccessResult) {
	a.ended.Do(func() {
		result.DurationMS = max(a.e.Now().Sub(a.began).Milliseconds(), 0)
		a.record.Finish(result)
	})
}

// awaitStream waits until the sink has received all of the response that will come.
func awaitStream(got upstream.Result) error {
	if err := got.Wait(); err != nil {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return nil
}
