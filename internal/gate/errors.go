package gate

import (
	"context"
	"fmt"

	"countersign/approvals"
	"countersign/internal/problem"
	"countersign/internal/repeat"
	"countersign/policy"
)

// StillWaiting returns the error for a ticket that has not finished while its request was held.
func (h *Call) StillWaiting(ctx context.Context) error {
	t := h.Ticket
	var status string
	switch {
	case t.SentOnRepeat() && t.State != approvals.Executing:
		status = onRepeatStatus(t)
	case t.State == approvals.NeedsInfo && t.Question != nil:
		status = fmt.Sprintf("the call is still waiting for approval and has not been sent; it will be sent if approved. An approver asks: %q", t.Question.Text)
	case t.State.Open():
		status = "the call is still waiting for approval and has not been sent; it will be sent if approved"
	case t.State == approvals.Approved:
		status = "the call is approved but still waiting to be sent; it will be sent as soon as possible"
	default:
		status = "the call is being sent, and is still waiting for the upstream's response"
	}
	return AboutTicket(problem.New(problem.NoResult, "%s. %s Ticket: %s", status, h.repeatAdvice(ctx), h.gate.TicketLink(t.ID)), t)
}

// repeatAdvice tells the client how to get the result. It promises only that an identical request joins: some programs
// put the time into the body, so running them again makes another call.
func (h *Call) repeatAdvice(ctx context.Context) string {
	switch {
	case !h.AwaitRepeat(ctx):
		return "Repeating the request makes a new call."
	case !h.client.APIKey.May(policy.ScopeRead):
		return fmt.Sprintf("This key lacks the scope %q, so a repeat gets the result only with the same Idempotency-Key.", policy.ScopeRead)
	}
	advice := "An identical request joins this ticket and gets its result; one that differs, even by a timestamp, is a new call."
	if h.effect() != repeat.Adds && !h.Ticket.SentOnRepeat() {
		advice += fmt.Sprintf(" That holds for %.0f minutes after the call is sent, unless a later write goes to the same path.", repeat.StateWindow.Minutes())
	}
	if h.effect() == repeat.Reads && h.Ticket.State.Open() && !h.Ticket.SentOnRepeat() {
		advice += fmt.Sprintf(" A response over %d bytes arrives only if a request is waiting when the call is approved.", h.Upstream.MaxResponseBytes)
	}
	return advice
}

// TakenOverError returns the error for a request whose ticket a newer request has taken over.
func (h *Call) TakenOverError() error {
	return AboutTicket(problem.New(problem.NoResult, "a newer identical request took over this ticket and gets its outcome; the call is sent at most once. "+
		"To make two calls, give each its own Idempotency-Key. Ticket: %s", h.gate.TicketLink(h.Ticket.ID)), h.Ticket)
}

// Incomplete returns the error for a stored response that is cut.
func (h *Call) Incomplete(r *approvals.Result) error {
	detail := fmt.Sprintf("the upstream responded with %d, but its response is incomplete; read the stored part at %s/result", r.Status, TicketPath(h.Ticket.ID))
	if int64(len(r.Body)) >= h.Upstream.MaxResponseBytes && h.effect() == repeat.Reads && !h.Ticket.Plan.Sensitive {
		detail += fmt.Sprintf(". Only %d bytes (max_response) are stored, so the whole response can only be streamed to a waiting request. "+
			"Repeat the request after a minute and have it approved while it waits, or ask an operator to set late_approval: on_repeat", h.Upstream.MaxResponseBytes)
	}
	return AboutTicket(problem.New(problem.AnswerTruncated, "%s", detail), h.Ticket)
}

// problemCodes maps the error code of a ticket to the problem that a proxy client gets.
var problemCodes = map[string]string{
	"denied": problem.Denied, "denied_by_policy": problem.Denied,
	"expired": problem.Expired, "approval_stale": problem.Expired,
	"binding_violation": problem.BindingViolation, "upstream_unreachable": problem.UpstreamUnreachable,
	"resolved_as_failed": problem.NoResult,
}

// NoResponse returns the problem for a ticket that ended without an upstream response.
func NoResponse(t approvals.Ticket) error {
	detail := "the ticket is " + string(t.State)
	var code string
	if t.Problem != nil {
		code = problemCodes[t.Problem.Code]
		detail = t.Problem.Detail
	}
	if reason := DenialReason(t); reason != "" {
		detail += ": " + reason
	}
	switch {
	case code != "":
	case t.State == approvals.Denied:
		code = problem.Denied
	case t.State == approvals.Expired:
		code = problem.Expired
	case t.State == approvals.Cancelled:
		code = problem.Cancelled
	case t.State == approvals.OutcomeUnknown:
		code = problem.OutcomeUnknown
	case t.State == approvals.Failed:
		code = problem.CallFailed
	default: // an operator resolved it as succeeded
		code = problem.NoResult
	}
	if t.State == approvals.OutcomeUnknown { // overrides the error of the last attempt
		code = problem.OutcomeUnknown
	}
	return AboutTicket(problem.New(code, "%s", detail), t)
}

// AboutTicket adds the ticket's id, state and link to a problem.
func AboutTicket(f *problem.Error, t approvals.Ticket) error {
	f.State, f.Instance = t.State, TicketPath(t.ID)
	return f.With(TicketHeader, t.ID).With(StateHeader, string(t.State)).
		With("Link", "<"+TicketPath(t.ID)+`>; rel="related"`)
}

// TicketHeader and StateHeader tell the proxy's responses apart: the upstream's has only the
// first, Countersign's own about a ticket has both. An upstream cannot set them.
const TicketHeader, StateHeader = "Countersign-Ticket", "Countersign-State"
