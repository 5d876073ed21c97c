package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/riverqueue/river"

	"countersign/approvals"
	"countersign/db"
	"countersign/egress"
	"countersign/internal/mcpclient"
	"countersign/jobs/crashpoint"
	"countersign/policy"
)

const (
	// dialAttempts is how often a call is tried if it provably was not sent.
	dialAttempts = 3
	// beginTimeout bounds committing the send intent. finishTimeout bounds one attempt to record the outcome.
	beginTimeout  = 20 * time.Second
	finishTimeout = 20 * time.Second
	// haltedSnooze is the wait while calls are blocked. unseenSnooze is the wait after db.ErrUnseen, which clears
	// quickly.
	haltedSnooze = 10 * time.Second
	unseenSnooze = 2 * time.Second
)

var (
	// errNotBegun means that no send intent was committed.
	errNotBegun = errors.New("the send intent was not committed")
	// errAlreadyExecuting means that another goroutine holds the ticket and will check it again.
	errAlreadyExecuting = errors.New("this process is already executing the ticket")
	// errLeftToOthers means that another process may be able to make the call.
	errLeftToOthers = errors.New("the call is left to other processes")
)

// execution is the state of one claim of one ticket.
type execution struct {
	r             *Runner
	id            string
	epoch         int64
	config        *policy.Config // the configuration at the time of the claim
	upstream      policy.Upstream
	lanes         []db.Lane            // the limits that the call counts against
	sink          AnswerSink           // nil unless the call is direct
	earlierIntent time.Time            // time of an earlier attempt's send intent, or zero
	verdict       db.Verdict           // for the upstream's circuit breaker
	conn          *egress.Connection   // opened before the claim; may be nil
	unreachable   *unreachableError    // set if that connection failed
	staleConfig   *staleConfigError    // set if other processes have a newer configuration
	auth          egress.Authenticator // set if the upstream's token was cached at the claim
	catalog       *mcpclient.Catalog   // the tools of an MCP server, once they are known
	stream        *egress.Stream
	begun         bool
	commitInDoubt bool   // a commit of the send intent may have succeeded unseen
	refused       error  // why the send intent was not committed
	receipt       string // the approval receipt for the upstream, or ""
}

// execute is the worker of the execute job. It makes the ticket's call, then the calls that were queued for its slot.
func (r *Runner) execute(ctx context.Context, args ExecuteArgs) error {
	if r.leftToHolder(ctx, args.TicketID) {
		return river.JobSnooze(heldSnooze)
	}
	until := r.cfg.Now().Add(runQueuedFor)
	freed, err := r.executeLocked(ctx, args.TicketID, nil)
	r.runQueued(ctx, freed, until)
	var full *db.NoRoomError
	if errors.As(err, &full) || errors.Is(err, errAlreadyExecuting) {
		return nil // the call is queued, or another goroutine has it
	}
	if errors.Is(err, errLeftToOthers) {
		// Insert a new job. A snoozed one would keep going to the same process, the one that polls first.
		sleep(ctx, offerEvery)
		r.enqueueExecute(ctx, []string{args.TicketID})
		return nil
	}
	if errors.Is(err, db.ErrLogHeld) || errors.Is(err, db.ErrHalted) || errors.Is(err, db.ErrUnnamed) {
		r.log.ErrorContext(ctx, "a call is not made while calls are blocked; it will be retried", slog.String("ticket_id", args.TicketID), slog.Any("error", err))
		return river.JobSnooze(haltedSnooze)
	}
	if errors.Is(err, db.ErrUnseen) {
		r.log.WarnContext(ctx, "a call is postponed briefly", slog.String("ticket_id", args.TicketID), slog.Any("error", err))
		return river.JobSnooze(unseenSnooze)
	}
	return err
}

// executeLocked makes a ticket's call unless this process is already making it. It returns the lanes in which a slot
// became free. It locks the ticket before the claim, so this process's sweep never takes the claim for abandoned.
func (r *Runner) executeLocked(ctx context.Context, id string, sink AnswerSink) (freed []db.Lane, err error) {
	if !r.executing.tryLock(id) {
		return nil, errAlreadyExecuting
	}
	left := false
	defer func() {
		if !left { // after a panic, which River turns into an error
			r.executing.unlock(id)
		}
	}()
	for {
		got, err := r.executeOnce(ctx, id, sink)
		freed = append(freed, got...)
		if left = !r.executing.mustRepeat(id); left {
			return freed, err
		}
		if sink != nil { // a direct call leaves further work to a job
			r.executing.unlock(id)
			left = true
			r.enqueueExecute(ctx, []string{id})
			return freed, err
		}
	}
}

// executeOnce makes the call at most once. It connects, claims the ticket, reads the credentials, commits the send
// intent, sends the request and records the outcome. If there is nothing to do between the claim and the send intent,
// one commit does both.
func (r *Runner) executeOnce(ctx context.Context, id string, sink AnswerSink) (freed []db.Lane, err error) {
	x := &execution{r: r, id: id, sink: sink, verdict: db.Nothing}
	defer func() { x.conn.Close() }()
	t, err := x.claim(ctx)
	if err != nil {
		return nil, err
	}
	if !x.begun {
		crashpoint.Hit("execute.claimed")
	}
	outcome := x.explainChanged(t, x.call(ctx, t))
	if !x.begun {
		return x.lanes, x.handleNotBegun(ctx, t.Call.Upstream)
	}
	crashpoint.Hit("execute.answered")
	x.finish(ctx, outcome)
	crashpoint.Hit("execute.recorded")
	return x.lanes, errors.Join(x.awaitStream(), x.passOnResult(outcome))
}

// call sends the request. It retries only what provably was not sent.
func (x *execution) call(ctx context.Context, t approvals.Ticket) approvals.Outcome {
	if x.upstream.Protocol == policy.ProtocolMCP {
		return x.callTool(ctx, t)
	}
	req := x.requestOf(withIfMatch(t))
	for try := 1; ; try++ {
		up, err := x.upstreamFor(ctx, t)
		if err != nil {
			if try < dialAttempts && ctx.Err() == nil {
				sleep(ctx, time.Second<<(try-1))
				continue
			}
			return x.failNoCredential(ctx, err)
		}
		if !x.begun {
			crashpoint.Hit("execute.credentials")
		}
		got := x.r.cfg.Executor.Do(ctx, up, req, func(*http.Request) error { return x.beforeSend(ctx) })
		x.stream = got.Stream
		if got.ErrorClass == egress.ErrorInvalid {
			return x.failInvalidRequest(ctx, got)
		}
		if got.Kind != egress.NotSent || !x.begun || try == dialAttempts || x.unreachable != nil || ctx.Err() != nil {
			return x.ended(ctx, got)
		}
		sleep(ctx, time.Second<<(try-1))
	}
}

// ended converts the result of a call to the ticket's outcome. It also logs a failure, sets the verdict for the circuit
// breaker, and drops cached credentials that the upstream rejected.
func (x *execution) ended(ctx context.Context, got egress.Outcome) approvals.Outcome {
	if got.Err != nil && x.begun {
		x.r.log.WarnContext(ctx, "upstream call failed", slog.String("ticket_id", x.id),
			slog.String("upstream", x.upstream.Name), slog.String("outcome", string(got.Kind)),
			slog.String("class", got.ErrorClass), slog.Any("error", got.Err))
	}
	if !x.begun && x.refused == nil {
		x.refused = got.Err
	}
	x.verdict = verdictOf(got)
	if got.Status == http.StatusUnauthorized || got.Status == http.StatusForbidden {
		x.credentialsRefused()
	}
	out := outcomeOf(got, x.r.cfg.Now())
	if got.Kind == egress.NotSent && x.unreachable != nil && !x.unreachable.failsEarly {
		out.Problem.Detail = "the upstream could not be reached before the execution deadline; nothing was sent (" + got.ErrorClass + ")"
	}
	return out
}

// awaitStream waits until the sink has received all of the response that will come.
func (x *execution) awaitStream() error {
	if x.stream == nil {
		return nil
	}
	if err := x.stream.Wait(); err != nil {
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return nil
}

// failInvalidRequest fails a ticket whose request cannot be built. A retry would not help.
func (x *execution) failInvalidRequest(ctx context.Context, got egress.Outcome) approvals.Outcome {
	x.r.log.WarnContext(ctx, "cannot build the upstream request", slog.String("ticket_id", x.id), slog.Any("error", got.Err))
	return x.failUnsent(ctx, "request_invalid", "the request is not valid HTTP or the upstream's settings forbid it; nothing was sent")
}

// failNoCredential fails a ticket whose credential could not be read in any attempt.
func (x *execution) failNoCredential(ctx context.Context, err error) approvals.Outcome {
	x.r.log.ErrorContext(ctx, "cannot read the upstream's credential; check its credentials and auth settings", slog.String("ticket_id", x.id),
		slog.String("upstream", x.upstream.Name), slog.Any("error", err))
	return x.failUnsent(ctx, "credential_unavailable", "the upstream's credential could not be read; nothing was sent")
}

// failUnsent returns the outcome of a call that cannot be sent. It commits the send intent first, because that check
// reports the better reason if the configuration has changed since the approval.
func (x *execution) failUnsent(ctx context.Context, code, detail string) approvals.Outcome {
	if !x.begun {
		_, err := x.commitSendIntent(ctx)
		x.begun = err == nil
	}
	return approvals.Outcome{Kind: approvals.NotSent, Problem: &approvals.Problem{Code: code, Detail: detail}}
}

// handleNotBegun cleans up after a claim without a send intent. A domain refusal is already recorded. After any other
// error the claim is released for another attempt. The pause before that grows with each claim, so a lasting error does
// not flood the audit trail.
func (x *execution) handleNotBegun(ctx context.Context, upstream string) error {
	var refusal *approvals.Error
	if errors.As(x.refused, &refusal) {
		x.r.log.WarnContext(ctx, "execution refused", slog.String("ticket_id", x.id),
			slog.String("upstream", upstream), slog.String("code", string(refusal.Code)))
		x.releaseLanes(ctx)
		return nil
	}
	sleep(ctx, time.Second<<min(x.epoch-1, 5))
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	_, err := x.r.cfg.Store.EndCall(detached, x.id, x.lanes, db.Nothing, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Abandon(x.epoch, now)
	})
	return errors.Join(errNotBegun, x.refused, err)
}

// releaseLanes frees the slots of a refused call. If that fails, the lanes recover by themselves.
func (x *execution) releaseLanes(ctx context.Context) {
	if len(x.lanes) == 0 {
		return
	}
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	_, err := x.r.cfg.Store.EndCall(detached, x.id, x.lanes, db.Nothing, func(approvals.Ticket, time.Time) (approvals.Transition, error) {
		return approvals.Transition{}, nil
	})
	if err != nil {
		x.r.log.WarnContext(ctx, "cannot release the slots of a refused call", slog.String("ticket_id", x.id), slog.Any("error", err))
	}
}

// finish records the outcome, and retries until it succeeds or the process ends. An unrecorded response would leave the
// ticket's outcome unknown.
func (x *execution) finish(ctx context.Context, outcome approvals.Outcome) {
	detached := context.WithoutCancel(ctx)
	for {
		err := x.record(detached, outcome)
		var refusal *approvals.Error
		if err == nil || errors.As(err, &refusal) {
			return
		}
		x.r.log.ErrorContext(ctx, "cannot record the outcome of a call; retrying",
			slog.String("ticket_id", x.id), slog.Any("error", err))
		sleep(detached, time.Second)
	}
}

func (x *execution) record(ctx context.Context, outcome approvals.Outcome) error {
	bounded, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	_, err := x.r.cfg.Store.EndCall(bounded, x.id, x.lanes, x.verdict, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if t.State == approvals.Approved { // the send intent was lost in a failover to a lagging standby
			return t.FinishUntraced(x.r.id, outcome, now)
		}
		return t.FinishExecution(x.epoch, x.r.id, outcome, now)
	})
	return err
}
