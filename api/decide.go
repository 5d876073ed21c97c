package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/actions"
	"countersign/internal/web/problem"
)

// approver returns the client with current PagerDuty data and absences for a ticket.
func (o operations) approver(ctx context.Context, x *exchange.Exchange, id string) (actions.User, error) {
	u := x.User()
	u.Status = o.store
	if o.onCall == nil || !actions.NeedsRefresh(x.Config) || !approvals.ValidTicketID(id) {
		return u, nil
	}
	t, err := o.store.Ticket(ctx, db.Ref{ID: id})
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return u, nil // advance reports it
	case err != nil:
		return u, err
	}
	u, _ = u.RefreshOnCall(ctx, o.onCall, t, o.log) // after a failure, u refuses to decide
	if !x.Sees(t) {
		x.Config = u.Config // the person's shift may just have begun
	}
	return u, nil
}

// DecideTicket records a person's verdict.
func (o operations) DecideTicket(ctx context.Context, r DecideTicketRequestObject) (DecideTicketResponseObject, error) {
	x := exchange.Of(ctx)
	if r.Body.Stage != nil && *r.Body.Stage < 1 {
		return nil, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/stage", Detail: "stages are counted from 1"}})
	}
	u, err := o.approver(ctx, x, r.ID)
	if err != nil {
		return nil, err
	}
	d := approvals.Decision{Verdict: approvals.Verdict(r.Body.Verdict), Comment: r.Body.Comment, Digest: r.Body.Digest, Grant: parseTerms(r.Body.Grant)}
	return o.advance(ctx, x, r.ID, "decide on", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d.Stage = t.Stage
		if r.Body.Stage != nil {
			d.Stage = *r.Body.Stage - 1
		}
		return u.Decide(actions.Vote{Decision: d})(t, now)
	})
}

// AskTicket records an approver's question to the requester.
func (o operations) AskTicket(ctx context.Context, r AskTicketRequestObject) (AskTicketResponseObject, error) {
	x := exchange.Of(ctx)
	u, err := o.approver(ctx, x, r.ID)
	if err != nil {
		return nil, err
	}
	return o.advance(ctx, x, r.ID, "ask about", u.Ask(r.Body.Question))
}

// AnswerTicket records the answer from the caller, one of its owners or the person it acts for.
func (o operations) AnswerTicket(ctx context.Context, r AnswerTicketRequestObject) (AnswerTicketResponseObject, error) {
	x := exchange.Of(ctx)
	expected, err := parseETags("If-Match", x.IfMatch)
	if err != nil {
		return nil, err
	}
	var question int
	if r.Body.Question != nil {
		question = *r.Body.Question
		if question < 1 {
			return nil, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/question", Detail: "questions are counted from 1"}})
		}
	}
	return o.advance(ctx, x, r.ID, "answer about", ifMatch(expected, x.User().AnswerTo(question, r.Body.Answer)))
}

// keepIfMatch passes If-Match to AnswerTicket, whose released signature has no parameters.
func keepIfMatch(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		exchange.Of(c.Request().Context()).IfMatch = strings.Join(c.Request().Header.Values("If-Match"), ", ")
		return next(c)
	}
}

// ResolveTicket records the real outcome of a call, as an operator found it.
func (o operations) ResolveTicket(ctx context.Context, r ResolveTicketRequestObject) (ResolveTicketResponseObject, error) {
	x := exchange.Of(ctx)
	outcome := approvals.State(r.Body.Outcome)
	if outcome != approvals.Succeeded && outcome != approvals.Failed {
		return nil, problem.List(problem.ValidationFailed, []problem.Item{{
			Pointer: "#/outcome", Detail: "must be succeeded or failed, not " + problem.Quote(r.Body.Outcome),
		}})
	}
	record := x.User().Resolve
	if r.Body.Correct {
		record = x.User().Correct
	}
	var report map[string]string
	if r.Body.Report != nil {
		report = *r.Body.Report
	}
	return o.advance(ctx, x, r.ID, "resolve", record(outcome == approvals.Succeeded, r.Body.Reason, report))
}

// ShredTicket destroys a ticket's data at an operator's request.
func (o operations) ShredTicket(ctx context.Context, r ShredTicketRequestObject) (ShredTicketResponseObject, error) {
	x := exchange.Of(ctx)
	return o.advance(ctx, x, r.ID, "shred", x.User().Shred(r.Body.Reason))
}

// advance finds a ticket for the client, applies an operation to it and renders the result.
func (o operations) advance(ctx context.Context, x *exchange.Exchange, id, doing string, verb db.Decide) (response, error) {
	ref, err := o.gate.FindTicket(ctx, x.Client, id)
	if err != nil {
		return response{}, err
	}
	t, err := o.store.Advance(ctx, ref, verb)
	if refused, ok := errors.AsType[*approvals.Error](err); ok && refused.Code == approvals.CodeUnchecked {
		return response{}, problem.New(problem.Unavailable, "%s", refused.Message).RetryAfter(5 * time.Second)
	}
	if err != nil {
		return response{}, fmt.Errorf("%s ticket %s: %w", doing, ref.ID, withState(err, t.State))
	}
	return o.ticketResponse(ctx, x, http.StatusOK, t)
}

const (
	// lastAnsweredQuestion reads at most maxSearchPages pages of searchPage events.
	searchPage     = 500
	maxSearchPages = 10
)

// lastAnsweredQuestion returns a ticket's latest question with its answer, which only the events hold. It returns nil if
// decisions closed the question before it was answered.
func (s *Server) lastAnsweredQuestion(ctx context.Context, id string) (*Question, error) {
	var last *Question
	var after int64
	asked := 0
	for range maxSearchPages {
		events, err := s.store.Events(ctx, db.Ref{ID: id}, after, searchPage)
		if err != nil {
			return nil, fmt.Errorf("read the events of ticket %s: %w", id, err)
		}
		for _, e := range events {
			after = e.Seq
			if e.Type == approvals.EventQuestionAsked {
				asked++
				last = nil
			}
			if e.Type == approvals.EventAnswered {
				last = question(e.Data.Question, asked)
			}
		}
		if len(events) < searchPage {
			break
		}
	}
	return last, nil
}
