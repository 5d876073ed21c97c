package execute

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/upstream"
	"countersign/jobs/crashpoint"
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
)

// execution is the state of one claim of one ticket.
type execution struct {
	e      *Executor
	id     string
	client client

	// cleanups run when the execution ends.
	cleanups []func()

	// Set by prepare.
	memory      *reservation
	freshness   freshness
	unreachable error // why the connection to the upstream failed
	staleConfig bool  // the ticket comes from a newer configuration than this process has
	// connectedUnder is the configuration under which call.Conn was opened.
	connectedUnder *policy.Config

	// lastDecision is that of the latest transaction, which may not have been committed.
	lastDecision decision

	// Set by adopt, so they describe what is committed. Before the claim, call has only its client and its connection.
	claim
	stage  stage
	ticket approvals.Ticket

	// got is the result of the step send. err is why a step could not go on.
	got upstream.Result
	err error
}

// client is the request that waits for a call. It is the zero value if none does.
type client struct {
	sink Sink
	gone <-chan struct{} // closed when the client has left or this process is stopping
	// requestedUntil is set instead if the request waits in another process, or reads the stored result.
	requestedUntil time.Time
}

func (e *Executor) newExecution(id string, c client) *execution {
	// Unless the caller set an Idempotency-Key, the ticket's id is used, so every attempt has the same key.
	call := upstream.Call{IdempotencyKey: id, Sink: c.sink, StreamEnd: c.gone}
	return &execution{e: e, id: id, client: c, claim: claim{call: call}}
}

// step is what an execution does next.
type step int

const (
	// stepPrepare does the slow work that needs no claim.
	stepPrepare step = iota
	// stepClaim commits the claim. If the call is ready, that commit also has the send intent.
	stepClaim
	// stepSend reads the credentials, commits the send intent if it is missing, and sends the request.
	stepSend
	// stepConfirm finds out whether a commit that failed has stored the send intent.
	stepConfirm
	// stepRecord records the attempt, and stepRelease releases a claim that made none.
	stepRecord
	stepRelease
	stepDone
)

// run takes an execution from a step to its end.
func (x *execution) run(ctx context.Context, next step) result {
	defer x.close()
	for next != stepDone {
		switch next {
		case stepPrepare:
			next = stepClaim
			if x.err = x.prepare(ctx); x.err != nil {
				next = stepDone
			}
		case stepClaim:
			next = stepSend
			if x.err = x.commit(ctx); x.err != nil {
				next = x.afterFailedCommit()
			}
		case stepSend:
			next = x.send(ctx)
		case stepConfirm:
			ctx, next = x.confirm(ctx) //nolint:fatcontext // it runs once
		case stepRecord:
			x.record(ctx)
			next = stepDone
		case stepRelease:
			x.release(ctx)
			next = stepDone
		case stepDone:
		}
	}
	return x.result(ctx)
}

func (x *execution) close() {
	x.call.Conn.Close()
	x.memory.shrink(0)
	for _, cleanup := range x.cleanups {
		cleanup()
	}
}

// afterFailedCommit returns the step that follows if x.err has kept a commit from being adopted.
func (x *execution) afterFailedCommit() step {
	if x.lastDecision.intent && mayHaveCommitted(x.err) {
		return stepConfirm
	}
	return stepRelease
}

// send sends the call of a claimed ticket. Without a committed send intent, nothing is sent.
func (x *execution) send(ctx context.Context) step {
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
	x.call.Sized = x.memory.shrink
	x.got = x.e.Sender.Send(ctx, &x.call)
	x.memory.shrink(int64(cap(x.got.Body)))
	if x.stage != begun && unsendable(x.got) != nil && !x.metOutage() {
		// Only an executing ticket can fail. The commit reports the better reason if the configuration has changed.
		x.err = x.commit(ctx)
	}
	if x.stage == begun {
		return stepRecord
	}
	x.err = cmp.Or(x.err, x.got.Err)
	return x.afterFailedCommit()
}

// record records the attempt, and waits until the client has the response.
func (x *execution) record(ctx context.Context) {
	x.e.LogFailure(ctx, slog.String("ticket_id", x.id), x.call.Upstream.Name, x.got)
	crashpoint.Hit("execute.answered")
	x.finish(ctx, x.outcomeOf(ctx, x.got), x.got.Verdict)
	crashpoint.Hit("execute.recorded")
	x.err = awaitStream(x.got)
}

// receipt returns the approval receipt for the upstream. If there is none, the call is sent without it.
func (x *execution) receipt() string {
	receipt, err := x.e.Store.ReceiptBefore(x.ticket)
	if err != nil || receipt == "" {
		x.e.Log.Warn("the receipt is unavailable, so the call is sent without it", slog.String("ticket_id", x.id), slog.Any("error", err))
	}
	return receipt
}

// release cleans up after an execution without a send intent. A refusal by the domain is already recorded, so only its
// slots are freed. After any other error the claim is released, which inserts a new job.
func (x *execution) release(ctx context.Context) {
	refusal := approvals.ErrorCode(x.err)
	if refusal != "" && (x.stage != unclaimed || refusal == approvals.CodeDigestMismatch) { // others only mean "not now"
		x.e.Log.WarnContext(ctx, "execution refused", slog.String("ticket_id", x.id),
			slog.String("upstream", x.lastDecision.claim.call.Request.Upstream), slog.String("code", string(refusal)))
	}
	if x.stage == unclaimed {
		return
	}
	reason := outageOf(x.got)
	if reason != "" {
		x.e.LogFailure(ctx, slog.String("ticket_id", x.id), x.call.Upstream.Name, x.got)
	} else if refusal == "" && !errors.Is(x.err, errNoRequest) {
		sleep.For(ctx, time.Second<<min(x.epoch-1, 5)) // a lasting error must not flood the audit trail
	}
	err := x.endCall(ctx, db.Nothing, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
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
func (x *execution) finish(ctx context.Context, outcome approvals.Outcome, verdict db.Verdict) {
	x.pauseAfter(outcome)
	for {
		err := x.endCall(ctx, verdict, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			if t.LacksIntent(x.epoch) { // the send intent was lost in a failover to a lagging standby
				return t.FinishUntraced(x.e.Worker, outcome, now)
			}
			return t.FinishExecution(x.epoch, x.e.Worker, outcome, now)
		})
		if err == nil || approvals.ErrorCode(err) != "" {
			return
		}
		x.e.Log.ErrorContext(ctx, "cannot record the outcome of a call; retrying", slog.String("ticket_id", x.id), slog.Any("error", err))
		sleep.For(context.WithoutCancel(ctx), time.Second)
	}
}

// endCall changes the ticket and frees its slots, even if ctx has ended.
func (x *execution) endCall(ctx context.Context, verdict db.Verdict, decide db.Decide) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	_, err := x.e.Store.EndCall(ctx, x.id, x.lanes, verdict, decide)
	return err
}
