package proxy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/audit"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/call/display"
	"countersign/policy/accesscall"
)

// recordsAccess reports whether a proxied call gets an access record instead of a ticket. It needs a ticket if it
// asks for a callback, supersedes a ticket or may count against a budget, and if this process cannot stream its response.
func (h *Handler) recordsAccess(c echo.Context, x *exchange.Exchange, f plannedCall) bool {
	s := &f.request.Submission
	namesCallback := s.Callback != nil && !s.Callback.Default
	return h.BeginAccess != nil && !namesCallback && s.Supersedes == "" && len(f.request.Candidates) == 0 && f.request.Plan.Refusal == "" &&
		c.Request().ProtoAtLeast(1, 1) && x.Config.RecordsAccess(f.request.Plan, s.Call)
}

// serveAccess commits the access record, then sends the call and streams the response.
func (h *Handler) serveAccess(c echo.Context, x *exchange.Exchange, f plannedCall) error {
	s := f.request.Submission
	call, err := h.BeginAccess(c.Request().Context(), accesscall.Request{Config: x.Config, Call: s.Call, Record: accessRecord(s, f.request.Plan)})
	if err != nil {
		return refusedAccess(err)
	}
	x.Release() // a request that waits for the upstream does not count as load
	x.AccessRecord = call.ID
	ended := make(chan error, 1)
	send := func(ctx context.Context, sink gate.Sink) error {
		err := call.Send(ctx, sink)
		ended <- err
		return err
	}
	if h.relay(c, x, approvals.Ticket{ID: call.ID, Call: s.Call}, f.upstream, send) {
		return nil
	}
	select {
	case err = <-ended:
	default: // the client has left, or the call hangs
	}
	return failedAccess(err)
}

// accessRecord describes a call for the audit log. A record cannot be edited later, so it leaves out a query that the
// rule redacts.
func accessRecord(s approvals.Submission, plan approvals.Plan) audit.AccessRecord {
	r := audit.AccessRecord{
		Caller: s.Caller, Ref: s.Ref, OnBehalfOf: s.OnBehalfOf, Justification: s.Justification, Metadata: s.Metadata,
		Upstream: s.Call.Upstream, Method: s.Call.Method, Path: s.Call.Path, Query: s.Call.Query,
		Rule: plan.Rule, PolicyDigest: plan.PolicyDigest,
	}
	if display.NewRedaction(plan.Redact).Mask(s.Call).GuardsQuery() {
		r.Query = gate.Redacted
	}
	return r
}

// refusedAccess returns the problem for a call that was not started. Without a ticket it cannot be queued, so the client
// has to retry.
func refusedAccess(err error) error {
	full, isFull := errors.AsType[*execution.NoRoomError](err)
	switch {
	case isFull && full.Open:
		return problem.New(problem.Unavailable, "the circuit breaker of %s is open (the upstream's breaker), so the call was not sent; try again later", full.Lane).RetryAfter(full.Wait)
	case isFull:
		return problem.New(problem.QuotaExceeded, "%s is at its limit (%s), so the call was not sent; try again later", full.Lane, limitSetting(full)).RetryAfter(full.Wait)
	case errors.Is(err, execution.ErrHalted):
		return problem.New(problem.Unavailable, "an operator has halted all calls, so this one was not sent; try again later").RetryAfter(10 * time.Second).Because(err)
	case errors.Is(err, execution.ErrLogHeld):
		return problem.New(problem.Unavailable, "calls are stopped after a restore until an operator continues them, so this one was not sent").RetryAfter(10 * time.Second).Because(err)
	case errors.Is(err, tickets.ErrLogUnchecked):
		return problem.New(problem.Unavailable, "calls are held while the audit log is checked, so this one was not sent; try again later").RetryAfter(2 * time.Second).Because(err)
	case errors.Is(err, accesscall.ErrBusy):
		return problem.New(problem.Overloaded, "this server cannot start another call now; try again").RetryAfter(time.Second)
	}
	return fmt.Errorf("record a call: %w", err)
}

// limitSetting names the setting whose limit is reached.
func limitSetting(full *execution.NoRoomError) string {
	switch {
	case strings.HasPrefix(full.Lane, "caller/"):
		return "the caller's limits.executing"
	case full.Wait > 0:
		return "the upstream's rate"
	}
	return "the upstream's concurrency"
}

// failedAccess returns the problem for a recorded call that has no response.
func failedAccess(err error) error {
	f, known := errors.AsType[*accesscall.Failure](err)
	switch {
	case !known:
		return problem.New(problem.OutcomeUnknown, "no response arrived from the upstream; try again").Because(err)
	case f.Class == accesscall.NoCredential:
		return problem.New(problem.CallFailed, "the upstream's credential could not be read, so nothing was sent; tell an operator")
	case !f.Sent:
		return problem.New(problem.UpstreamUnreachable, "the upstream could not be reached, so nothing was sent (%s); try again later", f.Class)
	case f.Class == "timeout" && !f.Responded:
		return problem.New(problem.OutcomeUnknown, "the request was sent, but no response arrived within the upstream's timeout; try again")
	case f.Responded:
		return problem.New(problem.AnswerTruncated, "the upstream responded, but its response cannot be passed on (%s); tell an operator", f.Class)
	}
	return problem.New(problem.OutcomeUnknown, "the request was sent, but no response arrived (%s); try again", f.Class)
}
