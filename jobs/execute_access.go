package jobs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/egress"
	"countersign/internal/accesscall"
)

const (
	// maxAccessCalls bounds the direct calls of this process when one more has no ticket.
	maxAccessCalls = 1024
	// maxAccessWait is how long a call without a ticket waits for a limit. It asks again after accessPoll at first, and
	// at least every maxAccessPoll.
	maxAccessWait = 10 * time.Second
	accessPoll    = 10 * time.Millisecond
	maxAccessPoll = 250 * time.Millisecond
	// accessBuffer is how much of a response egress may hold. Nothing is stored, and the stream gets all of it.
	accessBuffer = 4 << 10
)

// accessCall is a call that has an access record and no ticket.
type accessCall struct {
	r       *Runner
	request accesscall.Request
	slot    db.AccessSlot
	record  db.Access
	stopped context.Context //nolint:containedctx // ends when Stop cancels the running calls
	leave   func()
	began   time.Time
	ended   sync.Once
}

// BeginAccess admits a call that gets no ticket, and commits its access record. It waits a few seconds for the limits of
// the upstream and the caller.
//
// Errors: a *db.NoRoomError, and those of [db.Store.RecordAccess]. It also fails while this process is stopping or full.
func (r *Runner) BeginAccess(ctx context.Context, request accesscall.Request) (accesscall.Call, error) {
	stopped, stop := context.WithCancel(context.WithoutCancel(ctx))
	leave, ok := r.directCalls.enter(stop, maxAccessCalls)
	if !ok {
		stop()
		return accesscall.Call{}, accesscall.ErrBusy
	}
	a := &accessCall{r: r, request: request, stopped: stopped, leave: func() { leave(); stop() }}
	err := a.admit(ctx)
	if err == nil {
		a.record, err = r.cfg.Store.RecordAccess(ctx, request.Record)
	}
	if err != nil {
		go a.release(db.Nothing) //nolint:contextcheck // it outlives the request: the database may be down, and the client is waiting
		return accesscall.Call{}, err
	}
	return accesscall.Call{ID: a.record.ID(), Send: a.send}, nil
}

// admit waits until the call's lanes have room. It does not wait for an open circuit breaker.
func (a *accessCall) admit(ctx context.Context) error {
	record := a.request.Record
	lanes := lanesOf(a.request.Config, approvals.Ticket{Caller: record.Caller, Call: a.request.Call})
	if len(lanes) == 0 {
		return nil
	}
	slot := db.AccessSlot{ID: uuid.New(), Worker: a.r.id, Upstream: record.Upstream, Caller: record.Caller, Lanes: lanes}
	upstream, _ := a.request.Config.Upstream(record.Upstream)
	deadline := a.r.cfg.Now().Add(min(maxAccessWait, upstream.Timeout))
	for poll := accessPoll; ; poll = min(2*poll, maxAccessPoll) {
		err := a.r.cfg.Store.AdmitAccess(ctx, slot)
		full, isFull := errors.AsType[*db.NoRoomError](err)
		if !isFull {
			a.slot = slot // after another error, the slot may be taken too
			return err
		}
		wait := max(poll, full.Wait)
		if full.Open || a.r.cfg.Now().Add(wait).After(deadline) {
			return err
		}
		if sleep(ctx, wait); ctx.Err() != nil {
			return err
		}
	}
}

// send implements [accesscall.Call].Send.
func (a *accessCall) send(ctx context.Context, sink accesscall.Sink) error {
	verdict := db.Nothing
	defer func() { a.release(verdict) }() //nolint:contextcheck // the slot is freed even if the client has left
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.stopped, cancel)() //nolint:contextcheck // the call also ends when the Runner stops
	a.began = a.r.cfg.Now()
	x := &execution{r: a.r, config: a.request.Config, sink: statusRecorder{a, sink}}
	x.upstream, _ = x.config.Upstream(a.request.Call.Upstream)
	up, err := x.upstreamFor(ctx, approvals.Ticket{Call: a.request.Call})
	if err != nil {
		return a.fail(ctx, &accesscall.Failure{Class: accesscall.NoCredential}, err)
	}
	up.MaxResponseBytes = accessBuffer
	request := x.requestOf(a.request.Call)
	request.Reuse = true
	got := a.r.cfg.Executor.Do(ctx, up, request, nil)
	verdict, x.stream = verdictOf(got), got.Stream
	if got.Status == http.StatusUnauthorized || got.Status == http.StatusForbidden {
		x.credentialsRefused()
	}
	if got.Kind != egress.Answered {
		return a.fail(ctx, &accesscall.Failure{Class: got.ErrorClass, Sent: got.Kind != egress.NotSent}, got.Err)
	}
	a.end(audit.AccessResult{Status: got.Status})
	switch {
	case got.Stream != nil:
		return x.awaitStream()
	case got.Truncated:
		return a.fail(ctx, &accesscall.Failure{Class: got.ErrorClass, Sent: true, Responded: true}, got.Err)
	}
	sink.Head(got.Status, headersOf(got.Headers), 0) // an empty body in an encoding that egress cannot decode
	return nil
}

func (a *accessCall) fail(ctx context.Context, f *accesscall.Failure, cause error) error {
	a.end(audit.AccessResult{Error: f.Class})
	if f.Class != egress.ErrorCanceled {
		a.r.log.WarnContext(ctx, "upstream call failed", slog.String("access_record", a.record.ID()),
			slog.String("upstream", a.request.Call.Upstream), slog.String("class", f.Class), slog.Any("error", cause))
	}
	return f
}

// end adds the result to the record. Only the first result counts.
func (a *accessCall) end(result audit.AccessResult) {
	a.ended.Do(func() {
		result.DurationMS = max(a.r.cfg.Now().Sub(a.began).Milliseconds(), 0)
		a.record.Finish(result)
	})
}

// release frees the call's slot and gives it to a queued ticket. It retries until this process stops, because a slot of
// a live worker never expires.
func (a *accessCall) release(verdict db.Verdict) {
	defer a.leave()
	if len(a.slot.Lanes) == 0 {
		return
	}
	for a.stopped.Err() == nil {
		err := a.releaseOnce(verdict)
		if err == nil {
			a.r.runQueued(a.stopped, a.slot.Lanes, time.Time{})
			return
		}
		a.r.log.WarnContext(a.stopped, "cannot release the slot of a call; retrying", slog.Any("error", err))
		sleep(a.stopped, time.Second)
	}
}

func (a *accessCall) releaseOnce(verdict db.Verdict) error {
	ctx, cancel := context.WithTimeout(a.stopped, finishTimeout)
	defer cancel()
	if err := a.r.cfg.Store.ReleaseAccess(ctx, a.slot, verdict); err != nil {
		return fmt.Errorf("call to %s: %w", a.slot.Upstream, err)
	}
	return nil
}

// statusRecorder records the status when the response begins, because a stream may run for hours.
type statusRecorder struct {
	call *accessCall
	sink accesscall.Sink
}

// Head implements AnswerSink.
func (s statusRecorder) Head(status int, headers []approvals.Header, length int64) io.Writer {
	s.call.end(audit.AccessResult{Status: status})
	return s.sink.Head(status, headers, length)
}
