package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/actions"
	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
)

// approver returns the client with current PagerDuty data and absences for a ticket.
func (o operations) approver(ctx context.Context, x *exchange.Exchange, id string) (actions.User, error) {
	u := x.User()
	u.Status = o.store
	if o.onCall == nil || !actions.NeedsRefresh(x.Config) || !approvals.ValidTicketID(id) {
		return u, nil
	}
	t, err := o.store.Ticket(ctx, tickets.Ref{ID: id})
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
func (o operations) DecideTicket(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	var body DecisionRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	if body.Stage != nil && *body.Stage < 1 {
		return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/stage", Detail: "stages are counted from 1"}})
	}
	u, err := o.approver(ctx, x, id)
	if err != nil {
		return err
	}
	d := approvals.Decision{Verdict: approvals.Verdict(body.Verdict), Comment: body.Comment, Digest: body.Digest, Grant: parseTerms(body.Grant)}
	return o.advance(c, id, "decide on", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d.Stage = t.Stage
		if body.Stage != nil {
			d.Stage = *body.Stage - 1
		}
		return u.Decide(actions.Vote{Decision: d})(t, now)
	})
}

// AskTicket records an approver's question to the requester.
func (o operations) AskTicket(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	var body QuestionRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	u, err := o.approver(ctx, x, id)
	if err != nil {
		return err
	}
	return o.advance(c, id, "ask about", u.Ask(body.Question))
}

// AnswerTicket records the answer from the caller, one of its owners or the person it acts for.
func (o operations) AnswerTicket(c echo.Context, id string, p AnswerTicketParams) error {
	x := exchange.Of(c.Request().Context())
	var body AnswerRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	expected, err := parseETags("If-Match", p.IfMatch)
	if err != nil {
		return err
	}
	var question int
	if body.Question != nil {
		question = *body.Question
		if question < 1 {
			return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/question", Detail: "questions are counted from 1"}})
		}
	}
	return o.advance(c, id, "answer about", ifMatch(expected, x.User().AnswerTo(question, body.Answer)))
}

// ResolveTicket records the real outcome of a call, as an operator found it.
func (o operations) ResolveTicket(c echo.Context, id string) error {
	x := exchange.Of(c.Request().Context())
	var body ResolveRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	outcome := approvals.State(body.Outcome)
	if outcome != approvals.Succeeded && outcome != approvals.Failed {
		return problem.List(problem.ValidationFailed, []problem.Item{{
			Pointer: "#/outcome", Detail: "must be succeeded or failed, not " + problem.Quote(body.Outcome),
		}})
	}
	record := x.User().Resolve
	if body.Correct {
		record = x.User().Correct
	}
	return o.advance(c, id, "resolve", record(outcome == approvals.Succeeded, body.Reason, body.Report))
}

// ShredTicket destroys a ticket's data at an operator's request.
func (o operations) ShredTicket(c echo.Context, id string) error {
	x := exchange.Of(c.Request().Context())
	var body ShredRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	return o.advance(c, id, "shred", x.User().Shred(body.Reason))
}

// advance finds a ticket for the client, applies an operation to it and responds with the result.
func (o operations) advance(c echo.Context, id, doing string, verb tickets.Decide) error {
	ctx, x := requestOf(c)
	t, err := o.gate.Advance(ctx, x.Client, id, verb)
	if refused, ok := errors.AsType[*approvals.Error](err); ok && refused.Code == approvals.CodeUnchecked {
		return problem.New(problem.Unavailable, "%s", refused.Message).RetryAfter(5 * time.Second)
	}
	if err != nil {
		return fmt.Errorf("%s ticket %s: %w", doing, id, withState(err, t.State))
	}
	return o.respondTicket(c, t)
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
		events, err := s.store.Events(ctx, tickets.Ref{ID: id}, after, searchPage)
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
