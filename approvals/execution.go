package approvals

import (
	"time"

	"countersign/approvals/outcome"
)

// OutcomeKind says how an attempt to make the call ended.
type OutcomeKind string

const (
	// Answered means that the upstream responded with a status.
	Answered OutcomeKind = "answered"
	// NotSent means that provably no byte of the request was sent.
	NotSent OutcomeKind = "not_sent"
	// Unknown means everything else.
	Unknown OutcomeKind = "unknown"
)

// Outcome is how an attempt ended.
type Outcome struct {
	Kind OutcomeKind
	// Success reports whether the response met the success rule.
	Success bool
	// Result is the response. It is set only with Answered.
	Result *Result
	// Problem explains NotSent, Unknown, or an unsuccessful response.
	Problem *Problem
	// Inconclusive means that an unsuccessful response leaves open whether the call took effect, whatever its status is.
	Inconclusive bool
	// RateLimited means that the response counts as a 429. RetryAfter is the wait that it asks for, or zero.
	RateLimited bool
	RetryAfter  time.Duration
	// Throttled means that the response has a preset's sign of a rate limit. It is set only under [Plan.RetryThrottled].
	Throttled bool
	// Final means that the upstream says that another attempt would get the same response.
	Final bool
}

// ResultSummary is what the audit trail keeps of a response. In the trail, Digest is the HMAC-SHA256, under the
// ticket's key, of the body's SHA-256. In a [Result] it is that SHA-256 itself.
type ResultSummary struct {
	Status     int       `json:"status"`
	Size       int64     `json:"size"`
	Digest     string    `json:"digest"`
	Truncated  bool      `json:"truncated,omitempty"`
	DurationMS int64     `json:"duration_ms"`
	ExecutedAt time.Time `json:"executed_at"`
}

// Result is the upstream's response as it is stored.
type Result struct {
	ResultSummary
	Headers []Header
	Body    []byte
	// Report has the values for [Plan.ResponseReport], except nulls. It is set only in an [Outcome].
	Report map[string]any `json:"-"`
}

// Claim reserves an unsent ticket for a worker. It checks that the approvals are still valid with current group
// membership. It also checks that they satisfy today, the current policy's plan for the same call. If not, the ticket
// reopens or ends, as its rule says. A call that waits for another attempt is claimed under the same conditions, and
// ends if they fail.
//
// Errors: CodeConflict if the approvals are no longer valid, another worker holds the ticket or it has moved on;
// CodeStalePolicy if the current policy requires more; CodeExpired if the approval has expired, which also expires the
// ticket; CodeNotDue before [Ticket.DueAt]; CodeInvalid without a worker name.
func (t Ticket) Claim(worker string, dir Directory, today Plan, now time.Time) (Transition, error) {
	if worker == "" {
		return Transition{}, refuse(CodeInvalid, "a claim needs the name of its worker")
	}
	if !t.claimable() {
		return Transition{}, refuse(CodeConflict, "nothing to execute: the ticket is %s", t.State)
	}
	c := t.change(Actor{Kind: ActorWorker, Name: worker, Via: "job"}, now)
	if due := t.DueAt(); now.Before(due) {
		if t.retryUnlisted(today) {
			return t.stopUnlisted(c.actor, now)
		}
		return Transition{}, notDue(due)
	}
	if tr, err := c.recheck(dir.At(now), today, now); err != nil {
		return tr, err
	}
	c.record(EventClaimed, t.State, Data{Epoch: t.Epoch + 1, Worker: worker})
	return c.done(), nil
}

// ThenSend is [Transition.Then] for a claim and its send intent. The intent names the worker and the epoch, so it
// replaces the event of the claim.
func (tr Transition) ThenSend(intent Transition) Transition {
	last := len(tr.Events) - 1
	if last >= 0 && tr.Events[last].Type == EventClaimed && len(intent.Events) == 1 {
		send := intent.Events[0]
		send.Seq = tr.Events[last].Seq
		tr.Events, intent.Events, intent.Ticket.Version = tr.Events[:last], []Event{send}, send.Seq
	}
	return tr.Then(intent)
}

// claimable reports whether the ticket is unclaimed, and may have an attempt.
func (t Ticket) claimable() bool { return t.Worker == "" && t.Plan.Run == nil && t.mayAttempt() }

// mayAttempt reports whether a send intent would be the first, or would be safe.
func (t Ticket) mayAttempt() bool {
	if t.State != Executing {
		return t.State == Approved
	}
	return t.Plan.Idempotent || t.Attempts.worthRetrying(t.retries())
}

// BeginExecution records the intent to send. Once its event is committed, the call may have been sent, and every later
// path without a response must end in outcome_unknown.
//
// digest is the request digest recomputed from what is about to be sent, or "" if the stored ticket failed
// verification. If it differs from the ticket's or a decision's digest, the ticket fails and nothing is sent.
//
// Errors: CodeConflict if the claim was lost, or was already used and the upstream is not idempotent. CodeExpired,
// CodeStalePolicy and reopening are as for Claim.
func (t Ticket) BeginExecution(epoch int64, worker, digest string, dir Directory, today Plan, now time.Time) (Transition, error) {
	if !t.mayBegin(epoch, worker) {
		return Transition{}, refuse(CodeConflict, "the claim is no longer held: the ticket is %s", t.State)
	}
	c := t.change(Actor{Kind: ActorWorker, Name: worker, Via: "job"}, now)
	if digest == "" { // its stored plan and approvals cannot be trusted
		return c.failBinding(digest), refuse(CodeDigestMismatch, "the stored ticket was changed outside Countersign")
	}
	if tr, err := c.recheck(dir.At(now), today, now); err != nil {
		return tr, err
	}
	if !t.bound(digest) {
		return c.failBinding(digest), refuse(CodeDigestMismatch, "what would be sent is not what was approved")
	}
	c.record(EventExecuting, Executing, Data{Epoch: epoch, Worker: worker, Digest: digest})
	// The card is not updated, because the outcome follows soon.
	return c.done(), nil
}

func (t Ticket) mayBegin(epoch int64, worker string) bool {
	if worker == "" || t.Worker != worker || t.Epoch != epoch {
		return false
	}
	return t.mayAttempt()
}

func (t Ticket) bound(digest string) bool {
	if digest != t.Digest {
		return false
	}
	for _, d := range t.Decisions {
		if d.Digest != digest {
			return false
		}
	}
	return true
}

// failBinding ends the ticket because the call differs from the approved one.
func (c *change) failBinding(digest string) Transition {
	if c.ticket.State == Executing {
		stop := c.ticket.stopRetries(c.actor, outcome.BindingViolation, "the request, its upstream or the policy has changed since; it was not sent again", c.now)
		stop.Events[0].Data.Digest = digest
		return c.done().Then(stop)
	}
	p := NewProblem(outcome.BindingViolation, "the request, its upstream or the policy changed after approval; nothing was sent")
	c.record(EventFailed, Failed, Data{Epoch: c.ticket.Epoch, Digest: digest, Problem: p})
	c.updateCard()
	return c.done()
}

// FinishExecution records how an attempt ended, and does what [Attempts.Next] says. A late response from the same claim
// still counts: it can resolve an outcome_unknown ticket, or end a ticket that is waiting to send again. FinishExecution
// returns CodeConflict if the claim was lost or nothing is in flight.
func (t Ticket) FinishExecution(epoch int64, worker string, o Outcome, now time.Time) (Transition, error) {
	o = o.clean()
	inFlight := t.State == Executing && t.Worker == worker
	late := (t.State == Executing || t.State == OutcomeUnknown) && t.Worker == "" && o.Kind == Answered
	switch {
	case t.Epoch != epoch:
		return Transition{}, refuse(CodeConflict, "another worker holds the claim")
	case worker == "":
		return Transition{}, refuse(CodeConflict, "an outcome needs the name of its worker")
	case !inFlight && !late, !t.attempts().awaitResponse(epoch):
		return Transition{}, refuse(CodeConflict, "nothing is in flight: the ticket is %s", t.State)
	}
	c := t.change(Actor{Kind: ActorWorker, Name: worker, Via: "job"}, now)
	as := t.attempts().withEnd(Attempt{
		EndedAt: c.now, Kind: o.Kind, Success: o.Success, RateLimited: o.RateLimited, Throttled: o.Throttled,
		RetryAfter: o.RetryAfter, Result: t.resultSummary(o.Result),
	})
	report := t.Reported
	if o.Result != nil {
		report = o.Result.Report
	}
	state, data := t.ending(as, as.problem(o, t.retries()), report, o.Inconclusive)
	retryAt := as.Next(t.retries()).RetryAt
	switch {
	case t.State == OutcomeUnknown && state == OutcomeUnknown:
		return Transition{}, refuse(CodeConflict, "the response does not settle an earlier attempt")
	case t.State == OutcomeUnknown:
		data.Reason = "the response arrived after the outcome was marked unknown"
		c.record(EventResolved, state, data)
	case retryAt.IsZero() || o.Inconclusive || o.Final:
		c.record(outcomeEvents[state], state, data)
	case !t.CancelRequestedAt.IsZero():
		if state == Failed { // otherwise the missing response matters more
			_, data = t.ending(as, as.stopped(outcome.Cancelled, t.whyCancelled()), report, false)
		}
		c.record(outcomeEvents[state], state, data)
	default:
		c.awaitRetry(as.last(), o, retryAt)
	}
	if t.shownInSlack() || t.State == OutcomeUnknown || t.isWrite() { // other tickets' cards warn of a write
		c.updateCard()
	}
	tr := c.done()
	if state != OutcomeUnknown {
		tr.Result = o.Result
	}
	return tr, nil
}

// problem says why the attempts have no success. o is the outcome of the last one, which may not be the whole story.
func (as Attempts) problem(o Outcome, r Retries) *Problem {
	switch {
	case o.Success, o.Kind == Unknown, as.lastSent().Result == nil && !as.Unanswered():
		return o.Problem
	case as.Unanswered():
		return NewProblem(outcome.NoResponse, as.Summary()+", and no attempt succeeded; the call may have happened")
	case o.Kind == NotSent:
		return NewProblem(outcome.UpstreamError, as.Summary()+", and the call could not be sent again")
	case as.worthRetrying(r) && as.Next(r).RetryAt.IsZero():
		summary := as.Summary()
		if o.Throttled && o.Problem != nil { // it says more than the attempts keep
			summary = o.Problem.Detail
		}
		return NewProblem(outcome.UpstreamError, summary+", and the next attempt would come after the deadline")
	}
	return o.Problem
}

// awaitRetry releases the claim after an attempt, and enqueues the next one.
func (c *change) awaitRetry(a Attempt, o Outcome, at time.Time) {
	data := a.releaseData()
	data.Worker, data.Problem = c.actor.Name, o.Problem
	if o.Result != nil {
		data.Report = o.Result.Report
	}
	c.record(EventClaimReleased, Executing, data)
	job := Execute{TicketID: c.ticket.ID}
	if c.ticket.DueAt().Before(at) { // otherwise the claim makes the job wait, which is more punctual than a schedule
		job.At = at
	}
	c.enqueue(job)
}

// clean drops the fields that do not belong to the outcome's kind, and truncates the texts. An unrecognised kind
// becomes Unknown, which fails closed.
func (o Outcome) clean() Outcome {
	if o.Kind != Answered && o.Kind != NotSent {
		o.Kind = Unknown
	}
	if o.Kind != Answered {
		o = Outcome{Kind: o.Kind, Problem: o.Problem}
	}
	wait := min(max(o.RetryAfter, 0), maxRetryAfter)
	o.RetryAfter = (wait + time.Second - 1).Truncate(time.Second) // events have whole seconds
	o.Problem = o.Problem.cleaned()
	return o
}

// shownInSlack reports whether the ticket can have a card, or be listed on a Home tab. An allowed call has no card, and
// is listed only for its caller's owners and the person it was made for. The failure of a scheduled call is always reported.
func (t Ticket) shownInSlack() bool {
	return t.OutlastsOutage() || len(t.Plan.Stages) > 0 || len(t.Plan.Excluded) > 0 || t.OnBehalfOf != ""
}

// resultSummary returns what the audit trail keeps of a response, or nil if there is none.
func (t Ticket) resultSummary(r *Result) *ResultSummary {
	if r == nil {
		return nil
	}
	out := r.ResultSummary
	if t.Call.Key.keyed() {
		out.Digest = t.Call.Key.Commit(commitResult, []byte(r.Digest))
	}
	return &out
}

// Resolve records the outcome that an operator found for an outcome_unknown ticket. reason says how they know and must
// not be empty. It returns CodeConflict in any other state.
func (t Ticket) Resolve(actor Actor, succeeded bool, reason string, now time.Time) (Transition, error) {
	if err := checkResolution(reason); err != nil {
		return Transition{}, err
	}
	if t.State != OutcomeUnknown {
		return Transition{}, refuse(CodeConflict, "the outcome is not unknown: the ticket is %s", t.State)
	}
	state, data := Succeeded, Data{Epoch: t.Epoch, Reason: reason}
	if !succeeded {
		state = Failed
		data.Problem = NewProblem(outcome.ResolvedAsFailed, cleanDetail("resolved as failed by "+actor.Name+": "+reason))
	}
	c := t.change(actor, now)
	c.record(EventResolved, state, data)
	c.updateCard()
	return c.done(), nil
}

// Abandon releases the claim of a dead worker. If the claim has no send intent, the ticket can be claimed again.
// Otherwise its attempt has no response. Abandon returns CodeConflict if that claim is no longer current.
func (t Ticket) Abandon(epoch int64, now time.Time) (Transition, error) {
	if t.Epoch != epoch || t.Worker == "" {
		return Transition{}, refuse(CodeConflict, "that claim is no longer current")
	}
	c := t.change(Actor{Kind: ActorTimer, Name: "sweeper", Via: "job"}, now)
	if t.started() {
		return c.loseRun(), nil
	}
	next := t.attempts().withEnd(Attempt{EndedAt: c.now, Kind: Unknown}).Next(t.retries())
	mayRetry := !next.RetryAt.IsZero() && t.CancelRequestedAt.IsZero()
	if t.AwaitsSend() || mayRetry {
		c.record(EventClaimReleased, t.State, Data{Epoch: epoch, Worker: t.Worker, Reason: "its worker is gone", Cause: outcome.WorkerLost})
		c.enqueue(Execute{TicketID: t.ID})
		c.resetTimer()
		return c.done(), nil
	}
	p := NewProblem(outcome.WorkerLost, "the process sending the call died before it could record a response; the call may have been sent")
	c.record(EventOutcomeUnknown, OutcomeUnknown, Data{Epoch: epoch, Problem: p})
	c.updateCard()
	return c.done(), nil
}
