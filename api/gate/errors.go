package gate

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/approvals/story"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// StillWaiting returns the error for a ticket that has not finished while its request was held.
func (r *Request) StillWaiting(ctx context.Context) error {
	t := r.Ticket
	restored := t.MayHaveBeenMade(r.gate.Store.SetBack())
	var status string
	switch {
	case t.NeverQueues() && t.State == approvals.Approved:
		return r.gate.unconfirmedError(t.ID, r.waitErr)
	case t.AwaitsRetry() && t.AwaitsRequest():
		status = "the call is approved, and needs another attempt. Run the same command again; that also repeats its earlier calls"
	case t.AwaitsRetry():
		status = "the call is approved, and waits for another attempt"
	case t.SentOnRepeat() && t.State != approvals.Executing:
		status = r.onRepeatStatus(restored)
	case t.State.Open():
		status = r.awaited(restored) + ". It will be sent if approved" + openQuestion(t)
	case t.State == approvals.Approved:
		status = "the call is approved but still waiting to be sent; it will be sent as soon as possible"
	default:
		status = "the call is being sent, and is still waiting for the upstream's response"
	}
	if restored {
		status += ". It may already have been sent, because the database was restored to an earlier state"
	}
	if stop := t.OnHold(r.gate.Store.Hold()); stop != approvals.HoldNone {
		status += ". No call is sent now, because " + stop.Why() + r.lostRecordAdvice(stop)
	} else if w := r.gate.WaitOf(ctx, t); w != nil && w.Unusual {
		status += ". " + strings.TrimSuffix(w.Text(UTC), ".")
	}
	advice := strings.TrimSpace(r.repeatAdvice(ctx) + " " + r.runAdvice())
	if past, found := r.Uncollected(ctx); found {
		advice = fmt.Sprintf("An identical call was already sent at %s, and this ticket is a second call; read the result of the first at %s/result. %s",
			past.At.UTC().Format(time.RFC3339), TicketPath(past.ID), advice)
	}
	return AboutTicket(problem.New(problem.NoResult, "%s.%s %s Ticket: %s", status, r.waitLimit(), advice, r.gate.TicketLink(t.ID)), t)
}

// lostRecordAdvice is for a ticket in a restore stop. Its request may be the retry of one that the restore has lost.
func (r *Request) lostRecordAdvice(stop approvals.Hold) string {
	if stop != approvals.HoldLog || r.effect == repeat.Reads {
		return ""
	}
	return ". If you made this call before the restore, it may have been sent then, so check the upstream first"
}

// maxAwaited is how many approvers an error names.
const maxAwaited = 3

// awaited says whom an open ticket waits for.
func (r *Request) awaited(restored bool) string {
	dir := r.Directory().At(r.gate.Now())
	var names []string
	for _, name := range r.Ticket.WaitingFor(dir) {
		names = append(names, dir.DisplayName(name))
	}
	status := "still waiting for approval"
	switch {
	case r.Ticket.State == approvals.NeedsInfo:
		status += ", and first for your answer"
	case len(names) > maxAwaited:
		status += " from " + plural.People(names[:maxAwaited-1]) + " and others"
	case len(names) > 0:
		status += " from " + plural.People(names)
	}
	if restored {
		return status
	}
	return status + "; the call has not been sent"
}

// runAdvice says how a command with several calls gets past a slow approver. Running it again would repeat its earlier
// calls each time. The text ends with a space, and is "" unless a late approval has stopped the command.
func (r *Request) runAdvice() string {
	t, c := r.Ticket, r.client
	if t.Plan.Action != approvals.ActionApprove || !t.State.Open() && !t.AwaitsRequest() {
		return ""
	}
	runs := c.Config.RunsCovering(c.Caller.Name, t.Plan)
	switch {
	case c.Run != nil && len(runs) == 0:
		return fmt.Sprintf("This run does not cover the rule %s; ask an operator to add it. ", t.Plan.Rule)
	case len(runs) == 0:
		return "For several writes, an operator can configure countersign run. "
	}
	return fmt.Sprintf("For several writes, use: countersign run %s -- COMMAND. ", runs[0])
}

// UTC writes a time for a client.
func UTC(at time.Time) string { return at.UTC().Format(time.RFC3339) }

// repeatAdvice tells the client how to get the result. It promises only that an identical request joins: some programs
// put the time into the body, so running them again makes another call.
func (r *Request) repeatAdvice(ctx context.Context) string {
	t := r.Ticket
	joins := r.TellToRepeat(ctx)
	switch why := repeat.Unrepeatable(t.Call); {
	case !joins:
		return "Repeating the request makes a new call."
	case why != "":
		return why + ", so another run is a new call. It must be approved while the command waits; an operator can raise the upstream's hold."
	case !r.client.APIKey.May(policy.ScopeRead) && (!t.SentOnRepeat() || t.State == approvals.Executing):
		return fmt.Sprintf("This key lacks the scope %q, so a repeat gets the result only with the same Idempotency-Key.", policy.ScopeRead)
	}
	if t.SentOnRepeat() && r.JoinTerms() == untilSent {
		return "Only an identical request sends the call."
	}
	return "Only an identical request joins this ticket, " + r.JoinTerms() + ". The result will be at " + TicketPath(t.ID) + "/result."
}

const untilSent = "until the call is sent"

// JoinTerms says for how long an identical request joins the unfinished ticket. It completes "joins this ticket". It
// returns "" for a client that named the ticket, because the request that opened it is not known.
func (r *Request) JoinTerms() string {
	switch t, join := r.Ticket, r.submit.Join; {
	case join == nil:
		return ""
	case join.Mode == tickets.JoinByKey:
		return "if it has the same idempotency key"
	case t.SentOnRepeat() && t.State != approvals.Executing, t.AwaitsRequest():
		return untilSent
	case r.effect == repeat.Reads:
		return untilSent
	}
	return "until the call ends"
}

// TakenOverError returns the error for a request whose ticket a newer request has taken over.
func (r *Request) TakenOverError() error {
	if r.waiter.Caveat == repeat.OtherKey {
		return AboutTicket(problem.New(problem.NoResult, "an identical request without this idempotency key joined this ticket and got its outcome. "+
			"The call was sent once. If this request is meant as a second call, send it with a new key that no SDK would generate, "+
			"such as order-42. Ticket: %s", r.gate.TicketLink(r.Ticket.ID)), r.Ticket)
	}
	return AboutTicket(problem.New(problem.NoResult, "a newer identical request took over this ticket and gets its outcome; the call is sent at most once. "+
		"To make two calls, give each its own Idempotency-Key. %sTicket: %s", r.runAdvice(), r.gate.TicketLink(r.Ticket.ID)), r.Ticket)
}

// CaveatError returns the error for a request that gets a caveat instead of its ticket's response.
func (r *Request) CaveatError(caveat string) error {
	return AboutTicket(problem.New(problem.NoResult, "%s", caveat), r.Ticket)
}

// DenialNotice tells a client that repeats a denied call how to ask again. It returns "" for any other request.
func (r *Request) DenialNotice() string {
	join := r.submit.Join
	if !r.Repeats() || r.Ticket.State != approvals.Denied || join == nil || join.Mode == tickets.JoinByKey || !r.arrivedLate {
		return ""
	}
	return fmt.Sprintf("This request repeats the denied call, so no approver was asked. To ask again, wait %.0f minutes, or choose a new idempotency key",
		repeat.RetryPause.Minutes())
}

// Incomplete returns the error for a stored response that is cut.
func (r *Request) Incomplete(result *approvals.Result) error {
	detail := fmt.Sprintf("the upstream responded with %d, but its response is incomplete; read the stored part at %s/result", result.Status, TicketPath(r.Ticket.ID))
	switch overLimit := result.Size >= r.Upstream.MaxResponseBytes; {
	case overLimit && r.effect == repeat.Reads && !r.Ticket.Plan.Sensitive:
		detail += fmt.Sprintf(". Only %d bytes (max_response) are stored, so the whole response can only be streamed to a waiting request. "+
			"Repeat the request after 2 minutes and have it approved while it waits, or ask an operator to remove late_approval: send", r.Upstream.MaxResponseBytes)
	case overLimit:
		detail += fmt.Sprintf(". Only %d bytes (max_response) are stored; an operator can raise that", r.Upstream.MaxResponseBytes)
	}
	return r.endedError(problem.AnswerTruncated, detail)
}

func openQuestion(t approvals.Ticket) string {
	if t.State != approvals.NeedsInfo || t.Question == nil {
		return ""
	}
	return fmt.Sprintf(". An approver asks: %q", t.Question.Text)
}

// problemCodes maps the error code of a ticket to the problem that a proxy client gets.
var problemCodes = map[string]string{
	outcome.Denied: problem.Denied, outcome.DeniedByPolicy: problem.Denied,
	outcome.Expired: problem.Expired, outcome.ApprovalStale: problem.Expired,
	outcome.BindingViolation: problem.BindingViolation, outcome.Unreachable: problem.UpstreamUnreachable,
	outcome.ResolvedAsFailed: problem.NoResult, outcome.DuplicateCall: problem.DuplicateCall,
}

// Directory returns the people as the call's request knows them.
func (r *Request) Directory() approvals.Directory { return r.client.Config.Directory() }

// NoResponse returns the problem for a ticket that ended without an upstream response.
func (r *Request) NoResponse() error {
	if r.RetryAfter() > 0 {
		return r.notSentError()
	}
	t := r.Ticket
	detail := "the ticket is " + string(t.State)
	var code string
	if t.Problem != nil {
		code = problemCodes[t.Problem.Code]
		detail = WhyEnded(t, r.Directory())
	} else if t.Finding != nil {
		detail = WhyEnded(t, r.Directory())
	}
	if notice := r.DenialNotice(); notice != "" {
		detail = strings.TrimSuffix(detail, ".") + ". " + notice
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
	return r.endedError(code, detail)
}

// Misleading returns the error that replaces a stored response which would make the client retry, or nil. The call may have
// been stopped after that response, or an earlier attempt may have taken effect. A response that a finding has overruled is
// replaced too.
func (r *Request) Misleading() error {
	t := r.Ticket
	statusMisleads := t.Finding != nil && t.State == approvals.Failed && t.Result != nil &&
		t.Finding.TookEffect() == (t.Result.Status >= http.StatusBadRequest)
	if story.Overruled(t) || statusMisleads {
		detail := WhyEnded(t, r.Directory()) + ". The response is at " + TicketPath(t.ID) + "/result"
		if r.Joined && story.FinalEffect(t) == story.NoEffect {
			detail += ". To send the call again, use a new idempotency key"
		}
		return r.endedError(problem.NoResult, detail)
	}
	if t.State != approvals.Failed || t.Result == nil || t.Problem == nil || !t.Plan.HasRetryOn() {
		return nil
	}
	inDoubt := story.RecordedDoubt(t)
	stopped := t.Problem.Code != outcome.UpstreamError && t.Problem.Code != outcome.ApprovalStale
	refusal := t.Result.Status >= http.StatusBadRequest && t.Result.Status < http.StatusInternalServerError
	switch {
	case t.Problem.Code == outcome.Cancelled && !inDoubt:
		return r.endedError(problem.Cancelled, WhyEnded(t, r.Directory()))
	case stopped, inDoubt && refusal:
		return r.endedError(problem.NoResult, WhyEnded(t, r.Directory())+". The last response is at "+TicketPath(t.ID)+"/result")
	}
	return nil
}

// endedError returns the error for a ticket that has ended. A repeat gets a status that ends automatic retries. Their pauses
// grow, so one of them would otherwise be a new call.
func (r *Request) endedError(code, detail string) error {
	f, join := problem.New(code, "%s", r.withPauseAdvice(detail)), r.submit.Join
	mayBeSent := code == problem.OutcomeUnknown || code == problem.AnswerTruncated
	if mayBeSent && r.arrivedLate && join != nil {
		f.Final = !join.Keyed || r.waiter.Caveat == repeat.EndedEarlier || r.MayBeRetry() // the ticket's own key never makes a new call
	}
	return AboutTicket(f, r.Ticket)
}

// AboutTicket adds the ticket's id, state and link to a problem.
func AboutTicket(f *problem.Error, t approvals.Ticket) error {
	f.State, f.Instance = t.State, TicketPath(t.ID)
	return f.With(TicketHeader, t.ID).With(StateHeader, string(t.State)).
		With("Link", "<"+TicketPath(t.ID)+`>; rel="related"`)
}

// TicketHeader and StateHeader tell the proxy's responses apart: the upstream's has only the
// first, Countersign's own about a ticket has both. An upstream cannot set them.
const (
	TicketHeader = "Countersign-Ticket"
	StateHeader  = "Countersign-State"
)
