package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
	"countersign/internal/refusal"
	"countersign/slack"
)

// DecideTicket records a person's verdict. The domain decides whether it counts, as it does for a click in Slack.
func (o operations) DecideTicket(ctx context.Context, r DecideTicketRequestObject) (DecideTicketResponseObject, error) {
	x := exchange.Of(ctx)
	if r.Body.Stage != nil && *r.Body.Stage < 1 {
		return nil, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/stage", Detail: "stages are counted from 1"}})
	}
	d := approvals.Decision{
		Person: x.Person.Name, Verdict: approvals.Verdict(r.Body.Verdict), Comment: r.Body.Comment, Digest: r.Body.Digest,
		Grant: parseTerms(r.Body.Grant),
	}
	config, err := o.configForDecision(ctx, x, r.ID)
	if err != nil {
		return nil, err
	}
	return o.advance(ctx, x, r.ID, "decide on", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d.Stage = t.Stage
		if r.Body.Stage != nil {
			d.Stage = *r.Body.Stage - 1
		}
		tr, err := t.Decide(x.Actor(), d, config.Directory(), now)
		if up, _ := x.Config.Upstream(t.Call.Upstream); err == nil && d.Verdict != approvals.Deny && o.store.Moved(t, up.Digest) {
			return t.Refuse(x.Actor(), string(d.Verdict), &approvals.Error{Code: approvals.CodeConflict, Message: "this call cannot be approved: the upstream's configuration changed after it was submitted, so the caller must submit it again"}, now)
		}
		if err == nil && d.Verdict != approvals.Deny && !slack.Show(t).Complete {
			return t.Refuse(x.Actor(), string(d.Verdict), &approvals.Error{
				Code: approvals.CodeConflict, Message: "this call cannot be approved: the parts that its rule redacts cannot be separated from the rest, " +
					"so approvers cannot see what would be sent",
			}, now)
		}
		return tr, refusal.Explain(err, config, t, d)
	})
}

// AskTicket records an approver's question to the requester.
func (o operations) AskTicket(ctx context.Context, r AskTicketRequestObject) (AskTicketResponseObject, error) {
	x := exchange.Of(ctx)
	q := approvals.Question{Person: x.Person.Name, Text: r.Body.Question}
	return o.advance(ctx, x, r.ID, "ask about", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Ask(x.Actor(), q, x.Config.Directory(), now)
	})
}

// AnswerTicket records the answer from the caller, one of its owners or the person it acts for.
func (o operations) AnswerTicket(ctx context.Context, r AnswerTicketRequestObject) (AnswerTicketResponseObject, error) {
	x := exchange.Of(ctx)
	return o.advance(ctx, x, r.ID, "answer about", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if name := x.Person.Name; name != "" && !t.MayAnswer(name, x.Config.Directory()) {
			return t.Refuse(x.Actor(), "answer", &approvals.Error{
				Code: approvals.CodeNotRequester, Message: "only the caller, its owners or the person it acts for can answer",
			}, now)
		}
		return t.Answer(x.Actor(), r.Body.Answer, now)
	})
}

// ResolveTicket records the real outcome of an outcome_unknown ticket, as an operator found it.
func (o operations) ResolveTicket(ctx context.Context, r ResolveTicketRequestObject) (ResolveTicketResponseObject, error) {
	x := exchange.Of(ctx)
	outcome := approvals.State(r.Body.Outcome)
	if outcome != approvals.Succeeded && outcome != approvals.Failed {
		return nil, problem.List(problem.ValidationFailed, []problem.Item{{
			Pointer: "#/outcome", Detail: "must be succeeded or failed, not " + problem.Quote(r.Body.Outcome),
		}})
	}
	return o.advance(ctx, x, r.ID, "resolve", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		switch {
		case !x.IsOperator():
			return t.Refuse(x.Actor(), "resolve", &approvals.Error{
				Code: approvals.CodeNotOperator, Message: "only operators can resolve a ticket",
			}, now)
		case x.Config.Requester(x.Person.Name, t):
			return t.Refuse(x.Actor(), "resolve", &approvals.Error{
				Code: approvals.CodeSelfApproval, Message: "you count as the requester of this call; another operator must resolve it",
			}, now)
		}
		return t.Resolve(x.Actor(), outcome == approvals.Succeeded, r.Body.Reason, now)
	})
}

// ShredTicket destroys a ticket's data at an operator's request.
func (o operations) ShredTicket(ctx context.Context, r ShredTicketRequestObject) (ShredTicketResponseObject, error) {
	x := exchange.Of(ctx)
	return o.advance(ctx, x, r.ID, "shred", func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		switch {
		case !x.IsOperator():
			return t.Refuse(x.Actor(), "shred", &approvals.Error{
				Code: approvals.CodeNotOperator, Message: "only operators may destroy the data of a ticket",
			}, now)
		case x.Config.Requester(x.Person.Name, t):
			return t.Refuse(x.Actor(), "shred", &approvals.Error{
				Code: approvals.CodeSelfApproval, Message: "you count as the requester of this call; another operator must destroy its data",
			}, now)
		}
		return t.Shred(x.Actor(), r.Body.Reason, now)
	})
}

// advance finds a ticket for the client, applies an operation to it and renders the result.
func (o operations) advance(ctx context.Context, x *exchange.Exchange, id, doing string, verb db.Decide) (response, error) {
	ref, err := o.gate.FindTicket(ctx, x.Client, id)
	if err != nil {
		return response{}, err
	}
	t, err := o.store.Advance(ctx, ref, verb)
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

// lastAnsweredQuestion returns a ticket's latest answered question, which only the events hold. It returns nil if
// decisions closed the question before it was answered.
func (s *Server) lastAnsweredQuestion(ctx context.Context, id string) (*approvals.Question, error) {
	var last *approvals.Question
	var after int64
	for range maxSearchPages {
		events, err := s.store.Events(ctx, db.Ref{ID: id}, after, searchPage)
		if err != nil {
			return nil, fmt.Errorf("read the events of ticket %s: %w", id, err)
		}
		for _, e := range events {
			if after = e.Seq; e.Type == approvals.EventAnswered {
				last = e.Data.Question
			}
		}
		if len(events) < searchPage {
			break
		}
	}
	return last, nil
}
