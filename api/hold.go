package api

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
)

// startGrace is the least time for which a request waits for its approved call to start.
const startGrace = 10 * time.Second

// sendFunc sends an approved ticket's call from this process. It reports whether the client has been given a response.
type sendFunc func(t approvals.Ticket) (responded bool)

// awaitOutcome waits up to hold for the approval of h's ticket, and then for its call to end. It updates h.ticket,
// which is still unfinished if the time ran out, the client left or the server is draining. The ticket is never
// cancelled.
//
// With a nil send, a worker sends the call. Otherwise send is called when the call may be sent, and awaitOutcome
// returns true as soon as send does.
func (o operations) awaitOutcome(ctx context.Context, x *exchange, h *heldCall, hold time.Duration, send sendFunc) (responded bool) {
	deadline := o.now().Add(hold)
	for {
		if o.awaitApproval(ctx, x, h, deadline.Sub(o.now()), send) {
			return true
		}
		if h.ticket.State.Open() {
			return false
		}
		o.awaitChange(ctx, x, h, max(deadline.Sub(o.now()), startGrace), approvals.Approved)
		o.awaitChange(ctx, x, h, h.upstream.Timeout+recordingGrace, approvals.Executing)
		if !h.ticket.State.Open() { // an approval can lapse, which reopens the ticket
			return false
		}
	}
}

// awaitApproval waits while the ticket is open, and calls send if it is approved.
func (o operations) awaitApproval(ctx context.Context, x *exchange, h *heldCall, length time.Duration, send sendFunc) (responded bool) {
	if h.ticket.Done() {
		return false
	}
	defer o.endHold(ctx, h)
	o.awaitChange(ctx, x, h, length, approvals.Pending, approvals.NeedsInfo)
	if h.ticket.State != approvals.Approved || send == nil {
		return false
	}
	// A ticket that was opened for a direct call has no job, so its call is sent even if the client has left.
	return (h.request.Direct && !h.joined || h.delaysWorkers() && ctx.Err() == nil) && send(h.ticket)
}

// delaysWorkers reports whether workers leave the call to this request.
func (h *heldCall) delaysWorkers() bool { return h.request.Join != nil && h.request.Join.Hold > 0 }

// awaitChange waits up to length while the ticket is in one of the states. If the wait fails, h.ticket stays as it is:
// the client must still learn which ticket it has.
func (o operations) awaitChange(ctx context.Context, x *exchange, h *heldCall, length time.Duration, states ...approvals.State) {
	if !slices.Contains(states, h.ticket.State) {
		return
	}
	ref := db.Ref{ID: h.ticket.ID, Caller: x.caller.Name}
	changed := func(_ int64, state approvals.State) bool { return !slices.Contains(states, state) }
	version, _, err := o.await(ctx, x.principal(), ref, waitOption{length: length}, changed)
	if err != nil || version == h.ticket.Version {
		return
	}
	if t, err := o.tickets.Ticket(ctx, ref); err == nil {
		h.ticket = t
	}
}

// endHold lets the workers send the call without delay. If that fails, they send it a few seconds later.
func (o operations) endHold(ctx context.Context, h *heldCall) {
	if !h.delaysWorkers() {
		return
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.timeout/3)
	defer cancel()
	if err := h.joins.EndHold(bounded, h.ticket.ID, h.request.Submission.ID); err != nil {
		o.log.WarnContext(ctx, "cannot record that a request has stopped waiting", slog.String("ticket_id", h.ticket.ID), slog.Any("error", err))
	}
}

// stillWaiting returns the error for a ticket that has not finished while its request was held.
func (o operations) stillWaiting(h *heldCall) error {
	t := h.ticket
	var status string
	switch {
	case t.State == approvals.NeedsInfo && t.Question != nil:
		status = fmt.Sprintf("the call is still waiting for approval and has not been sent; it will be sent if approved. An approver asks: %q", t.Question.Text)
	case t.State.Open():
		status = "the call is still waiting for approval and has not been sent; it will be sent if approved"
	case t.State == approvals.Approved:
		status = "the call is approved but still waiting to be sent; it will be sent as soon as possible"
	default:
		status = "the call is being sent, and is still waiting for the upstream's response"
	}
	return aboutTicket(problem.New(problem.NoResult, "%s. %s Ticket: %s", status, h.repeatAdvice(), o.ticketLink(t.ID)), t)
}

// repeatAdvice tells the client how to get the result. An SDK generates a new key when its program repeats a call, and
// that repeat does not join an allowed write.
func (h *heldCall) repeatAdvice() string {
	if h.ticket.Plan.Action == approvals.ActionAllow && allowedJoinMode(h.request) == db.JoinUnknown {
		return "To get its result, repeat the request with the same Idempotency-Key; a new key would send it twice."
	}
	return "Repeat the same request to get its result; that does not send it twice."
}

// ticketLink returns the address at which a person can follow a ticket.
func (o operations) ticketLink(id string) string { return o.publicURL + "/console/t/" + id }

// denialReason returns the comment of the latest denial, or "".
func denialReason(t approvals.Ticket) string {
	for _, d := range slices.Backward(t.Decisions) {
		if t.State == approvals.Denied && d.Verdict == approvals.Deny && d.Comment != "" {
			return d.Comment
		}
	}
	return ""
}
