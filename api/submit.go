package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/lenient"
	"countersign/internal/problem"
)

// SubmitTicket opens a ticket for a call, or returns the one that the Idempotency-Key opened before.
func (o operations) SubmitTicket(ctx context.Context, r SubmitTicketRequestObject) (SubmitTicketResponseObject, error) {
	x := exchangeOf(ctx)
	request, err := o.prepare(ctx, x, *r.Body)
	if err != nil {
		return o.replayOrRefuse(ctx, x, err)
	}
	late := !request.Submission.NotBefore.IsZero() && !request.Submission.NotBefore.After(o.now())
	if late {
		// not_before has passed, but this may be a retry of a submit that was in time. A submission that supersedes
		// itself can replay its key but can never open a ticket.
		request.Submission.Supersedes = request.Submission.ID
	}
	result, err := o.tickets.Submit(ctx, request)
	if err != nil {
		return o.replayOrRefuse(ctx, x, fmt.Errorf("submit a ticket: %w", refusedSubmit(err, late)))
	}
	t := result.Ticket
	x.ticket, x.replayed = t.ID, result.Replayed
	wait, err := o.waitOf("", r.Params.Prefer)
	if err != nil {
		return nil, err
	}
	if wait.length > 0 && !t.Done() {
		x.release() // a waiting request does not count as load
		t, wait = o.waitAfterSubmit(ctx, x, t, wait)
	}
	return o.submitResponse(ctx, x, t, result.Replayed, wait)
}

// replayOrRefuse returns the ticket that an identical submit opened earlier, or else the refusal. The configuration may
// have changed since, and a client that missed the first response must not conclude that there is no ticket.
func (o operations) replayOrRefuse(ctx context.Context, x *exchange, refusal error) (SubmitTicketResponseObject, error) {
	key, err := idempotencyKey(x.key, x.body)
	if err != nil {
		return nil, refusal
	}
	t, err := o.tickets.Keyed(ctx, x.caller.Name, key)
	if err != nil || x.mayCall(t.Call) != nil {
		return nil, refusal
	}
	x.ticket, x.replayed = t.ID, true
	return o.submitResponse(ctx, x, t, true, waitOption{})
}

// refusedSubmit translates the store's "not found", which is about the superseded ticket.
func refusedSubmit(err error, late bool) error {
	switch {
	case approvals.ErrorCode(err) != approvals.CodeNotFound:
		return err
	case late:
		return tooLate()
	}
	return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/supersedes", Detail: "this caller has no such ticket"}})
}

func tooLate() *problem.Error {
	return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/not_before", Detail: "must be in the future"}})
}

// waitAfterSubmit waits for a new ticket to finish. If the wait fails, it returns the ticket as it was opened: the
// ticket exists, and the client must learn its id.
func (o operations) waitAfterSubmit(ctx context.Context, x *exchange, t approvals.Ticket, wait waitOption) (approvals.Ticket, waitOption) {
	ref := db.Ref{ID: t.ID, Caller: x.caller.Name}
	version, _, err := o.await(ctx, x.principal(), ref, wait, untilDone)
	if err != nil {
		return t, waitOption{}
	}
	if version == t.Version {
		return t, wait
	}
	after, err := o.tickets.Ticket(ctx, ref)
	if err != nil {
		return t, waitOption{}
	}
	return after, wait
}

func (o operations) submitResponse(ctx context.Context, x *exchange, t approvals.Ticket, replayed bool, wait waitOption) (response, error) {
	a, err := o.ticketResponse(ctx, x, http.StatusAccepted, t)
	if err != nil {
		return response{}, err
	}
	a.setLocation(t.ID)
	a.header.Set("Operation-Location", o.publicURL+ticketPath(t.ID))
	if replayed {
		a.header.Set("Idempotent-Replayed", "true")
	}
	a.setWaitApplied(wait)
	return a, nil
}

// prepare validates a submit and evaluates the policy. It does not use up the key, so a corrected request can reuse it.
func (o operations) prepare(ctx context.Context, x *exchange, body SubmitRequest) (db.SubmitRequest, error) {
	call, err := o.buildCall(x.config, x.caller, body)
	if err != nil {
		return db.SubmitRequest{}, err
	}
	submission, err := o.submission(ctx, x, call, body)
	if err != nil {
		return db.SubmitRequest{}, err
	}
	key, err := idempotencyKey(x.key, x.body)
	if err != nil {
		return db.SubmitRequest{}, err
	}
	return o.planSubmit(x, submission, key), nil
}

// planSubmit evaluates the policy for a submission from the API or the proxy.
func (o operations) planSubmit(x *exchange, submission approvals.Submission, key db.IdempotencyKey) db.SubmitRequest {
	now := o.now()
	plan := x.config.PlanAt(x.caller, submission.OnBehalfOf, submission.Call, now, submission.NotBefore)
	submission.Summary = x.config.Summarize(plan, submission, now)
	request := db.SubmitRequest{
		Submission: submission, Key: key, Directory: x.config.Directory().At(now),
		Plan: plan, Quota: x.caller.Limits.Open, Traceparent: x.trace,
	}
	addBudgetPlans(x, &request, now)
	return request
}

// submission validates the fields of body other than the call, and builds the submission.
func (o operations) submission(ctx context.Context, x *exchange, call approvals.Call, body SubmitRequest) (approvals.Submission, error) {
	if err := x.mayCall(call); err != nil {
		return approvals.Submission{}, err
	}
	if err := x.maySupersede(body.Supersedes); err != nil {
		return approvals.Submission{}, err
	}
	if err := o.checkUpstreamKey(ctx, x, call); err != nil {
		return approvals.Submission{}, err
	}
	back, err := o.callback(ctx, x, body.Callback)
	if err != nil {
		return approvals.Submission{}, err
	}
	person, err := checkAnnotations(x.config.Directory(), body)
	if err != nil {
		return approvals.Submission{}, err
	}
	earliest, err := o.schedule(body)
	if err != nil {
		return approvals.Submission{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return approvals.Submission{}, fmt.Errorf("make a ticket id: %w", err)
	}
	return approvals.Submission{
		ID: approvals.TicketID(id), Caller: x.caller.Name, Ref: x.ref, OnBehalfOf: person, Call: call,
		Justification: body.Justification, Metadata: body.Metadata, Callback: back,
		NotBefore: earliest, Supersedes: body.Supersedes,
	}, nil
}

// schedule validates not_before and supersedes, and returns not_before. It does not check that the time is in the
// future.
func (o operations) schedule(body SubmitRequest) (earliest time.Time, err error) {
	var items []problem.Item
	refuse := func(pointer, detail string) { items = append(items, problem.Item{Pointer: pointer, Detail: detail}) }
	if body.NotBefore != "" {
		var valid bool
		earliest, valid = lenient.Time(body.NotBefore)
		switch {
		case !valid || earliest.Year() < 1970:
			refuse("#/not_before", "must be a time with a UTC offset, such as 2026-03-02T22:00:00Z")
		case earliest.After(o.now().Add(approvals.MaxDelay)):
			refuse("#/not_before", fmt.Sprintf("must be at most %d days ahead", approvals.MaxDelay/(24*time.Hour)))
		}
	}
	if body.Supersedes != "" && !approvals.ValidTicketID(body.Supersedes) {
		refuse("#/supersedes", "is not a ticket id")
	}
	if len(items) > 0 {
		return time.Time{}, problem.List(problem.ValidationFailed, items)
	}
	return earliest.UTC(), nil
}
