package api

import (
	"context"
	"errors"
	"fmt"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
)

// Reasons why a ticket omits its result, besides [approvals.OmittedTooLarge].
const (
	omittedErased    = "erased"
	omittedForbidden = "forbidden"
	// omittedUnavailable is only for a submit, whose client must learn the ticket's id whatever fails.
	omittedUnavailable = "unavailable"
)

// inlineResult has the fields of a ticket that only the parameter fields adds.
type inlineResult struct {
	Result  *Result `json:"result"`
	Omitted *string `json:"result_omitted"`

	Votes map[approvals.Verdict]triedVote `json:"your_vote,omitempty"`
}

func omittedResult(why string) inlineResult { return inlineResult{Omitted: &why} }

// limitTo reduces the response with a ticket to the named fields.
func (r *response) limitTo(f fields, t approvals.Ticket, result inlineResult) (err error) {
	details, isTicket := r.body.(*TicketDetails)
	if f == nil || !isTicket {
		return nil
	}
	r.setETag(f.tag(ticketTag(t)))
	r.body, err = f.of(struct {
		*TicketDetails
		inlineResult
	}{details, result})
	return err
}

// readInline reads a ticket's result as the result endpoint does, if it is among the fields. It neither records nor hands
// over a result that it omits.
func (o operations) readInline(ctx context.Context, x *exchange.Exchange, f fields, t approvals.Ticket) (inlineResult, error) {
	if !f.haveResult() || !t.Done() {
		return inlineResult{}, nil
	}
	if err := o.checkStillRunning(ctx, x); err != nil {
		return inlineResult{}, err
	}
	if t.Result == nil {
		return inlineResult{}, o.gate.HandOverByID(ctx, x.Client, t.ID)
	}
	ref := tickets.Ref{ID: t.ID}
	if err := o.checkResultReader(ctx, x, ref); err != nil {
		return omissionFor(err)
	}
	if !t.ShreddedAt.IsZero() {
		return omittedResult(omittedErased), nil
	}
	if t.Result.Size > approvals.CallbackLimit {
		return omittedResult(approvals.OmittedTooLarge), nil
	}
	result, err := o.store.ReadResult(ctx, ref, x.Actor())
	if err != nil {
		return omissionFor(fmt.Errorf("read the result of ticket %s: %w", t.ID, err))
	}
	if err := o.gate.HandOverByID(ctx, x.Client, t.ID); err != nil {
		return inlineResult{}, err
	}
	return inlineResult{Result: new(renderResult(result))}, nil
}

// omissionFor turns a refusal of the result endpoint into an omission. It returns any other error.
func omissionFor(err error) (inlineResult, error) {
	refusal, refused := errors.AsType[*problem.Error](err)
	code := approvals.ErrorCode(err)
	switch {
	case refused && refusal.Code == problem.NotRequester:
		return omittedResult(omittedForbidden), nil
	case refused && refusal.Code == problem.Gone, code == approvals.CodeShredded, code == approvals.CodeNotFound:
		return omittedResult(omittedErased), nil
	}
	return inlineResult{}, err
}
