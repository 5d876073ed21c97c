package gate

import (
	"fmt"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
)

// StillWaiting returns the error for a ticket that has not finished while its request was held.
func (h *Call) StillWaiting() error {
	t := h.Ticket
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
	return AboutTicket(problem.New(problem.NoResult, "%s. %s Ticket: %s", status, h.repeatAdvice(), h.gate.TicketLink(t.ID)), t)
}

// repeatAdvice tells the client how to get the result. An SDK generates a new key when its program repeats a call, and
// that repeat does not join an allowed write.
func (h *Call) repeatAdvice() string {
	if h.Ticket.Plan.Action == approvals.ActionAllow && allowedJoinMode(h.request) == db.JoinUnknown {
		return "To get its result, repeat the request with the same Idempotency-Key; a new key would send it twice."
	}
	return "Repeat the same request to get its result; that does not send it twice."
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
