package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/approvals/httpmethod"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/internal/call/unique"
	"countersign/policy"
)

// Prepare checks the options and the permissions of a submit, and builds the submission.
func (g *Gate) Prepare(ctx context.Context, c *Client, call approvals.Call, body Options) (approvals.Submission, error) {
	if err := c.MayCall(call); err != nil {
		return approvals.Submission{}, err
	}
	if err := c.MaySupersede(body.Supersedes); err != nil {
		return approvals.Submission{}, err
	}
	if reaches, err := g.reaches(ctx, c, body.Supersedes); !reaches {
		return approvals.Submission{}, cmp.Or[error](err, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/supersedes", Detail: "is " + notOfRun}}))
	}
	if err := g.checkUpstreamKey(ctx, c, call); err != nil {
		return approvals.Submission{}, err
	}
	back, err := g.callback(ctx, c, body.Callback)
	if err != nil {
		return approvals.Submission{}, err
	}
	person, err := g.checkAnnotations(ctx, c, c.Caller, body)
	if err != nil {
		return approvals.Submission{}, err
	}
	earliest, err := g.schedule(body)
	if err != nil {
		return approvals.Submission{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return approvals.Submission{}, fmt.Errorf("make a ticket id: %w", err)
	}
	return approvals.Submission{
		ID: approvals.TicketID(id), Caller: c.Caller.Name, Ref: c.Ref, OnBehalfOf: person.name, RequesterProof: person.proof, Call: call,
		Justification: body.Justification, Metadata: body.Metadata, Callback: back,
		NotBefore: earliest, Supersedes: body.Supersedes,
	}, nil
}

// Plan evaluates the policy for a submission.
func (g *Gate) Plan(c *Client, submission approvals.Submission, key tickets.IdempotencyKey, via Via) tickets.SubmitRequest {
	now := g.Now()
	if c.Caller.DefaultCallback != nil {
		submission.Reads = reads(c, submission.Call)
	}
	plan := c.Config.PlanAt(c.Caller, submission.OnBehalfOf, submission.Call, now, submission.NotBefore)
	if c.Run != nil {
		plan = c.Config.InRun(plan, c.Caller.Name, approvals.RunRef{ID: c.Run.ID, Name: c.Run.Plan.Run.Name})
	}
	plan = excludeRunRequesters(c, plan)
	plan = c.Config.WithRedactions(plan, c.Caller, submission.Call)
	submission.Summary = c.Config.Summarize(plan, submission, now)
	request := tickets.SubmitRequest{
		Submission: submission, Key: c.BindKey(key), Directory: c.Config.Directory().At(now),
		Plan: plan, Quota: c.Caller.Limits.Open, Traceparent: c.Trace,
	}
	if c.Run != nil {
		request.Run, request.AllowedRead = c.Run.ID, allowedRead(c, plan, submission.Call)
	}
	addBudgetPlans(c, &request, now)
	plan, request.Candidates = c.Config.WithReports(plan, request.Candidates, submission, now)
	plans := append([]approvals.Plan{plan}, request.Candidates...)
	request.Submission.Callback = c.Config.CallbackFor(c.Caller, submission, plans...)

	text := justificationOf(c, submission.Justification, plans)
	request.Submission.Justification = text
	request.Plan = Justify(c.Config, plan, text, via)
	for i, candidate := range request.Candidates {
		request.Candidates[i] = Justify(c.Config, excludeRunRequesters(c, candidate), text, via)
	}
	return request
}

func allowedRead(c *Client, plan approvals.Plan, call approvals.Call) bool {
	return plan.Action == approvals.ActionAllow && reads(c, call)
}

func reads(c *Client, call approvals.Call) bool {
	return httpmethod.Reads(call.Method) || c.Config.Reads(call)
}

// excludeRunRequesters makes the requesters of a run count as requesters of each call with its key, whomever the call names.
func excludeRunRequesters(c *Client, plan approvals.Plan) approvals.Plan {
	if c.Run != nil {
		plan.Excluded = slices.Compact(slices.Sorted(slices.Values(slices.Concat(plan.Excluded, c.Config.CarriedOver(*c.Run)))))
	}
	return plan
}

// ReplayOnly returns a submit that opens no ticket. It gets the ticket of its key, also of a submit that is still being
// committed, or else a refusal.
func ReplayOnly(r tickets.SubmitRequest) tickets.SubmitRequest {
	r.Plan = approvals.Plan{Refusal: "the key has no ticket"}
	r.Candidates, r.Quota, r.Submission.Supersedes = nil, 0, ""
	return r
}

// RefusedSubmit translates the store's refusal. late means that not_before has passed, so that the submit was [ReplayOnly].
func RefusedSubmit(c *Client, err error, late bool) error {
	if duplicate, ok := errors.AsType[*unique.DuplicateError](err); ok {
		return problem.Duplicate(duplicate.First.Named(c.ReadsTicketsOf(duplicate.First.Caller)))
	}
	switch code := approvals.ErrorCode(err); {
	case late && code == approvals.CodeInvalid:
		return tooLate()
	case code == approvals.CodeNotFound:
		return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/supersedes", Detail: "this caller has no such ticket"}})
	}
	return err
}

// addBudgetPlans adds the plans that a submit gets if their budget covers it.
func addBudgetPlans(c *Client, r *tickets.SubmitRequest, now time.Time) {
	s := r.Submission
	r.Candidates = c.Config.BudgetPlans(c.Caller, s.OnBehalfOf, s.Call, now, s.NotBefore)
	if len(r.Candidates) == 0 {
		return
	}
	r.Summaries = make(map[string]*approvals.Summary)
	for _, plan := range r.Candidates {
		r.Summaries[plan.Rule] = c.Config.BudgetSummary(plan, r.Plan, s, now)
	}
}

// AnyPlan reports whether a test holds for a plan that a submit may get. Budgets decide only in the store which it is.
func AnyPlan(r tickets.SubmitRequest, test func(approvals.Plan) bool) bool {
	return test(r.Plan) || slices.ContainsFunc(r.Candidates, test)
}

// NeedsKey reports whether a submit lacks an idempotency key that its rule requires.
func NeedsKey(c *Client, r tickets.SubmitRequest) bool {
	return r.Key.Route == unkeyedRoute && AnyPlan(r, func(p approvals.Plan) bool {
		return c.Config.KeyRequired(p.Rule) || slices.ContainsFunc(p.Rules, c.Config.KeyRequired)
	})
}

// SubmitParams describe a request whose client wants the upstream's response in return: one to the proxy, or a tool call.
type SubmitParams struct {
	Submit   tickets.SubmitRequest
	Upstream policy.Upstream
	// Held means that the request waits for the approval, and that its repeats join its ticket. Any other request is
	// asynchronous: its client gets the ticket, and polls.
	Held bool
	// Tool means that the request is a tool call.
	Tool bool
	// Streams means that the client can take the response while it arrives, and can tell if it breaks off.
	Streams bool
	// StreamsAfter is how long a held request waits for the approval in order to stream the response then. Zero: only a
	// call that needs no approval is streamed.
	StreamsAfter time.Duration
	// Effect is what the definition of an MCP server's tool says about the call. An HTTP call does not need it.
	Effect repeat.Effect
	// UserAgent tells which keys the client generates by itself.
	UserAgent string
	// Retry is as in [repeat.Request].
	Retry bool
	// FormerHeaders are the headers that an earlier release gave the same call, so that a repeat finds its ticket. It may be nil.
	FormerHeaders []approvals.Header
}

// keylessWrite reports whether a retry of the request may not find its ticket, and would then write again.
func (p SubmitParams) keylessWrite() bool {
	return p.Submit.Key.Route == unkeyedRoute && p.Effect != repeat.Reads
}

// Submit opens a ticket for a request, or joins the caller's earlier ticket for the same request. It frees the
// request's concurrency slots.
func (g *Gate) Submit(ctx context.Context, c *Client, r SubmitParams) (*Request, error) {
	r.Effect = effectOf(c, r)
	for {
		h, err := g.submit(ctx, c, r)
		if err != nil {
			return nil, err
		}
		if h.runWouldReplace() && h.Ticket.MayHaveBeenMade(g.Store.SetBack()) {
			h.endHold(ctx)
			h.Close(ctx, true)
			return nil, h.Ticket.NotReplaceable()
		}
		if !h.closeForRun(ctx) {
			c.Release()
			return h, nil
		}
	}
}

// whyRunReplaces says why a request with a run's key cannot stay with the ticket that it has joined, or returns "".
func (r *Request) whyRunReplaces(t approvals.Ticket) string {
	run, submit := r.client.Run, r.submit
	if person := run.OnBehalfOf; person != "" && !slices.Contains(t.Plan.Excluded, person) {
		mayDecide := t.State.Open() && t.Directory(submit.Directory).Members(t.Plan.Asks())[person]
		approved := t.State == approvals.Approved && t.DecidedBy(person, submit.Directory)
		if mayDecide || approved {
			return fmt.Sprintf("the run %s (%s) makes the same call on behalf of %s, who therefore cannot approve it", run.Plan.Run.Name, run.ID, person)
		}
	}
	// The store has already refused to cover a ticket of this run, such as a possible copy.
	ofThisRun := t.Plan.InRun != nil && t.Plan.InRun.ID == run.ID
	if !t.State.Open() || submit.Plan.InRun == nil || ofThisRun {
		return ""
	}
	accepted, err := approvals.Accept(submit.Submission, submit.Plan, submit.Directory)
	if err != nil {
		return ""
	}
	if use, _ := run.UseRun(accepted, r.gate.Now()); use.Empty() || use.Events[0].Type != approvals.EventGrantUsed {
		return ""
	}
	return fmt.Sprintf("the approved run %s (%s) covers the same call, and sends it instead", run.Plan.Run.Name, run.ID)
}

// runWouldReplace reports whether a request with a run's key has joined a ticket that it cannot stay with.
func (r *Request) runWouldReplace() bool {
	return r.held && r.Joined && r.client.Run != nil && r.whyRunReplaces(r.Ticket) != ""
}

// closeForRun cancels a joined ticket that is not sent yet, if the client's run covers the call or the run's person is
// an approver of the ticket. The request must then be submitted again. The ticket ends before the run's call is opened,
// so the two are never both sent.
func (r *Request) closeForRun(ctx context.Context) (closed bool) {
	c := r.client
	if !r.runWouldReplace() {
		return false
	}
	bounded, cancel := context.WithTimeout(ctx, r.gate.Timeout)
	defer cancel()
	after, err := r.gate.Store.Advance(bounded, tickets.Ref{ID: r.Ticket.ID, Caller: c.Caller.Name}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		reason := r.whyRunReplaces(t)
		if reason == "" { // it was decided meanwhile, so the request stays with it
			return approvals.Transition{}, nil
		}
		return t.Cancel(c.Actor(), reason, now)
	})
	if err != nil {
		r.gate.Log.WarnContext(ctx, "cannot close a ticket that a run replaces", slog.String("ticket_id", r.Ticket.ID), slog.Any("error", err))
		return false
	}
	r.Ticket = after
	if after.State != approvals.Cancelled {
		return false
	}
	r.endHold(ctx)
	r.Close(ctx, true)
	return true
}

func (g *Gate) submit(ctx context.Context, c *Client, p SubmitParams) (*Request, error) {
	r := &Request{
		Upstream: p.Upstream, gate: g, client: c, submit: submitOf(c, p),
		effect: p.Effect, keylessWrite: p.keylessWrite(), held: p.Held, canStream: p.Streams && g.HasWorkers,
	}
	r.submit.Join = joinOf(c, p)
	r.state = firstState(p, r.canStream, p.Held && r.submit.Join != nil)
	r.submit.Direct = r.state.sender == byOpener
	r.submit.Gone = ctx.Done()
	if r.state.sender == byWaiter {
		r.submit.Join.Hold = p.StreamsAfter
	}
	result, err := g.submitOrFind(ctx, c, r.submit)
	switch {
	case errors.Is(err, repeat.ErrMayNotJoin):
		return nil, problem.New(problem.ScopeMissing, "this request repeats an earlier one, and joining its ticket needs the scope %q, "+
			"which this key lacks; nothing was sent for this request. To make a second call, send an Idempotency-Key of your own", policy.ScopeRead)
	case r.keylessWrite && mayLeaveCall(r.submit, err):
		return nil, g.unconfirmedError(r.submit.Submission.ID, err)
	case err != nil:
		return nil, fmt.Errorf("submit a ticket: %w", RefusedSubmit(c, err, false))
	}
	t := result.Ticket
	r.Ticket, r.Joined, r.arrivedLate = t, result.Replayed, result.Replayed && t.Done()
	if result.Waiter != nil {
		r.waiter = *result.Waiter
	}
	r.observe(submitted{joined: result.Replayed, isWaiter: r.waiter.Waits()})
	if result.Replayed && t.ShreddedAt.IsZero() && !sameSelectors(t.Call, p.Submit.Submission.Call) {
		r.endHold(ctx)
		r.Close(ctx, true)
		return nil, &tickets.KeyReusedError{Ticket: t.ID} // the key's fingerprint does not cover headers
	}
	c.Ticket, c.Replayed = t.ID, result.Replayed
	return r, nil
}

// submitOrFind opens a ticket. If that fails, it looks for a ticket under the same key, with a timeout of its own: the
// commit may have succeeded too late, and a caller without a key cannot retry.
//
// It goes on if the client leaves. The store commits a queued submit anyway, and would count its request as waiting.
func (g *Gate) submitOrFind(ctx context.Context, c *Client, request tickets.SubmitRequest) (tickets.SubmitResult, error) {
	ctx = context.WithoutCancel(ctx)
	bounded, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	submit := g.Store.Submit
	if request.Direct {
		submit = g.Executor.SubmitDirect
	}
	result, err := submit(bounded, request)
	if _, duplicate := errors.AsType[*unique.DuplicateError](err); err == nil || duplicate {
		return result, err
	}
	look, cancel := context.WithTimeout(ctx, g.Timeout/3)
	defer cancel()
	before, missing := g.Store.Keyed(look, c.Caller.Name, request.Key)
	join := request.Join
	mayNotJoin := join != nil && (join.Waiting.Denied || !join.Waiting.MayRead || join.Mode != tickets.JoinByKey) // another key may have the outcome
	if missing != nil || (before.ID != request.Submission.ID && mayNotJoin) {
		return tickets.SubmitResult{}, err
	}
	return tickets.SubmitResult{Ticket: before, Replayed: true}, nil // also for the request's own ticket, whose call it no longer sends
}

// Resume returns a request for one of the caller's tickets, in order to wait for it or to collect its outcome.
func (g *Gate) Resume(ctx context.Context, c *Client, id string) (*Request, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	ref, err := g.FindTicket(ctx, c, id)
	if err != nil {
		return nil, err
	}
	t, err := g.Store.Ticket(ctx, ref)
	if err != nil {
		return nil, fmt.Errorf("read ticket %s: %w", id, err)
	}
	upstream, _ := c.Config.Upstream(t.Call.Upstream) // a ticket outlives its upstream
	return &Request{
		Ticket: t, Upstream: upstream, Joined: true, gate: g, client: c, effect: repeat.EffectOf(t.Call), held: true, resumed: true, arrivedLate: t.Done(),
	}, nil
}
