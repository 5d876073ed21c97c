package execute

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/concurrency/sleep"
	"countersign/jobs/crashpoint"
	"countersign/jobs/upstream"
	"countersign/policy"
)

const (
	// sendRetries is how often a call is tried again if it provably was not sent.
	sendRetries = 2
	// beginTimeout bounds the quick retries to commit the send intent. finishTimeout bounds one attempt to record the outcome.
	beginTimeout  = 20 * time.Second
	finishTimeout = 20 * time.Second
	// commitRetry is the pause between those retries.
	commitRetry = 200 * time.Millisecond
	// recheckPause is the pause between the checks of a late send intent.
	recheckPause = time.Second
)

// Execution is the state of one claim of one ticket.
type Execution struct {
	e      *Executor
	id     string
	client client

	// locked means that the execution has this process's lock on the ticket.
	locked bool
	// cleanups run when the execution ends.
	cleanups []func()
	// submit is set if the ticket's submit carried the claim and the send intent; see [Executor.SubmitDirect].
	submit *tickets.SubmitRequest

	// Set by prepare.
	memory      *reservation
	freshness   freshness
	unreachable error // why the connection to the upstream failed
	staleConfig bool  // see [Executor.hasStaleConfig]
	// connectedUnder is the configuration under which call.Conn was opened.
	connectedUnder *policy.Config
	// needsRequest means that no job can send the call.
	needsRequest bool

	// lastDecision is that of the latest transaction, which may not have been committed.
	lastDecision decision

	// Set by adopt, so they describe what is committed. Before the claim, call has only its connection.
	claim
	stage  stage
	ticket approvals.Ticket

	// checkedAt is when the send intent passed its checks. It is zero once they must be repeated.
	checkedAt time.Time
	// cancelled means that a repeated check has found a cancel.
	cancelled bool

	// got is the result of send. err is why a step could not go on.
	got upstream.Result
	err error
}

// client is the request that waits for a call. It is the zero value if none does.
type client struct {
	// direct means that the request runs the execution. sink then gets the response.
	direct bool
	sink   Sink
	gone   <-chan struct{} // closed when the client has left or this process is stopping
	// requestedUntil is set instead if the request waits in another process, or reads the stored result.
	requestedUntil time.Time
}

func (e *Executor) newExecution(id string, c client) *Execution {
	return &Execution{e: e, id: id, client: c}
}

// run makes at most one attempt at a ticket's call. It is the only function that sends one.
func (x *Execution) run(ctx context.Context) result {
	defer x.close(ctx)

	// 1. Lock the ticket in this process, so that its sweep never takes the claim for abandoned.
	if !x.lock() {
		return result{err: errors.New("this process is already executing the ticket")}
	}

	// 2. Commit the claim. If the call is ready to be sent, the same commit has the send intent.
	switch {
	case x.stage == begun: // the submit has committed both
	case x.submit != nil: // the submit may have committed both
		x.err = x.awaitSubmit(ctx)
	default:
		if x.err = x.prepare(ctx); x.err == nil {
			x.err = x.commit(ctx)
		}
	}

	// 3. Send the call. If the send intent is still missing, send commits it before the first byte.
	if x.err == nil {
		x.send(ctx)
	}

	// 4. A commit that failed may still have stored the send intent. Such a call starts over, with the same checks. So
	// does one whose upstream went away just after that commit.
	x.findIntent(ctx)
	x.sendLate(ctx)
	x.awaitUpstream(ctx)

	// 5. Commit the outcome. Without a send intent nothing was sent, so only the claim is released.
	if x.stage == begun {
		x.record(ctx)
	} else {
		x.release(ctx)
	}
	return x.result(ctx)
}

// lock reports whether the execution has this process's lock on the ticket.
func (x *Execution) lock() bool {
	x.locked = x.locked || x.e.executing.tryLock(x.id)
	return x.locked
}

// close frees what the execution has taken. If a job for the ticket arrived meanwhile, it inserts that job again.
func (x *Execution) close(ctx context.Context) {
	x.call.Conn.Close()
	x.memory.shrink(0)
	if x.locked && x.e.executing.unlock(x.id) {
		x.e.enqueueExecute(ctx, []string{x.id})
	}
	for _, cleanup := range x.cleanups {
		cleanup()
	}
}

// send sends the call of a claimed ticket. Without a committed send intent, nothing is sent.
func (x *Execution) send(ctx context.Context) {
	x.call.Sink = outcomeSink(x.client.sink, x.earlier, x.ticket, x.call.Upstream)
	x.call.StreamEnd = x.client.gone
	if x.unreachable == nil {
		x.call.Retries = sendRetries
	}
	if x.call.Upstream.Receipt {
		x.call.Receipt = x.receipt
	}
	x.err, x.call.BeforeSend = nil, nil
	if x.stage != begun {
		crashpoint.Hit("execute.claimed")
		x.call.BeforeSend = func() error {
			crashpoint.Hit("execute.credentials")
			x.err = x.commit(ctx)
			return x.err
		}
	}
	x.call.LastCheck = func() error { return x.lastCheck(ctx) }
	x.call.Sized = x.memory.shrink
	x.got = x.e.Sender.Send(ctx, &x.call)
	if x.err == nil { // otherwise a late send may need the memory
		x.memory.shrink(int64(cap(x.got.Body)))
	}
	if x.stage != begun && unsendable(x.got) != nil && !x.metOutage() {
		// Only an executing ticket can fail. The commit reports the better reason if the configuration has changed.
		x.err = x.commit(ctx)
	}
	if x.stage != begun {
		x.err = cmp.Or(x.err, x.got.Err)
	}
}

// record records the attempt, and waits until the client has the response.
func (x *Execution) record(ctx context.Context) {
	if x.err != nil {
		x.finish(ctx, x.refusedOutcome(ctx), attemptEvidence{health: execution.Nothing})
		x.err = nil
		return
	}
	x.e.LogFailure(ctx, slog.String("ticket_id", x.id), x.call.Upstream.Name, x.got)
	crashpoint.Hit("execute.answered")
	outcome := x.outcomeOf(ctx, x.got)
	x.logErrorResponse(ctx, outcome)
	if outcome.Success && x.got.Observation != nil {
		x.e.Sender.NoteSuccess(&x.call, x.got.Observation.Began)
	}
	x.finish(ctx, x.doubtReplay(outcome), x.evidence(outcome))
	crashpoint.Hit("execute.recorded")
	x.err = awaitStream(x.got)
}

// receipt returns the approval receipt for the upstream. If there is none, the call is sent without it.
func (x *Execution) receipt() string {
	receipt, err := x.e.store.ReceiptBefore(x.ticket)
	if err != nil || receipt == "" {
		x.e.Log.Warn("the receipt is unavailable, so the call is sent without it", slog.String("ticket_id", x.id), slog.Any("error", err))
	}
	return receipt
}

// release cleans up after an execution without a send intent. A refusal by the domain is already recorded, so only its
// slots are freed. After any other error the claim is released, which inserts a new job.
func (x *Execution) release(ctx context.Context) {
	refusal := approvals.ErrorCode(x.err)
	if refusal != "" && (x.stage != unclaimed || refusal == approvals.CodeDigestMismatch) { // others only mean "not now"
		x.e.Log.WarnContext(ctx, "execution refused", slog.String("ticket_id", x.id),
			slog.String("upstream", x.lastDecision.claim.call.Request.Upstream), slog.String("code", string(refusal)))
	}
	if x.stage == unclaimed {
		return
	}
	reason := outageOf(x.ticket, x.got)
	if reason != "" {
		x.e.LogFailure(ctx, slog.String("ticket_id", x.id), x.call.Upstream.Name, x.got)
	} else if refusal == "" && !errors.Is(x.err, errNoRequest) {
		sleep.For(ctx, time.Second<<min(x.epoch-1, 5)) // a lasting error must not flood the audit trail
	}
	err := x.endCall(ctx, attemptEvidence{health: execution.Nothing}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if refusal != "" {
			return approvals.Transition{}, nil
		}
		tr, err := t.Abandon(x.epoch, now)
		if err == nil && reason != "" && t.AwaitsSend() {
			tr.Events[0].Data.Reason = reason
		}
		return tr, err
	})
	if err != nil || refusal == "" && reason == "" { // the sweep releases a claim that is left
		x.e.Log.WarnContext(ctx, "a claimed call was not sent", slog.String("ticket_id", x.id), slog.Any("error", errors.Join(x.err, err)))
	}
}

// finish records the outcome, and retries until it succeeds or the process ends. An unrecorded response would leave the
// ticket's outcome unknown.
func (x *Execution) finish(ctx context.Context, outcome approvals.Outcome, evidence attemptEvidence) {
	x.pauseAfter(outcome)
	for {
		var resolvedAs approvals.State
		err := x.endCall(ctx, evidence, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			if story.Resolved(t) {
				resolvedAs = t.State
				return x.contradiction(t, outcome, now), nil
			}
			if t.LacksIntent(x.epoch) { // the send intent was lost in a failover to a lagging standby
				return t.FinishUntraced(x.e.Worker, outcome, now)
			}
			return t.FinishExecution(x.epoch, x.e.Worker, outcome, now)
		})
		if err == nil && resolvedAs != "" && outcome.Result != nil {
			x.e.Log.WarnContext(ctx, "a response arrived after an operator had resolved its call", slog.String("ticket_id", x.id),
				slog.String("resolved_as", string(resolvedAs)), slog.Int("status", outcome.Result.Status))
		}
		if err == nil || approvals.ErrorCode(err) != "" {
			return
		}
		x.e.Log.ErrorContext(ctx, "cannot record the outcome of a call; retrying", slog.String("ticket_id", x.id), slog.Any("error", err))
		sleep.For(context.WithoutCancel(ctx), time.Second)
	}
}

// endCall changes the ticket and frees its slots, even if ctx has ended.
func (x *Execution) endCall(ctx context.Context, evidence attemptEvidence, decide tickets.Decide) (err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	x.lanes, err = x.e.store.EndAttempt(ctx, x.id, x.lanes, evidence.health, evidence.Evidence, decide)
	return err
}
