package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"countersign/approvals/outcome"
	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/deadline"
)

// interruptFlags are nil unless they were given, because their default depends on the command.
type interruptFlags struct {
	CancelOnInterrupt *bool `help:"Cancel the ticket if SIGINT, SIGTERM or SIGHUP ends the wait. Default: only for submit --wait without --idempotency-key." negatable:""`
	CancelOnTimeout   *bool `help:"Cancel the ticket if --timeout ends the wait. Default: only for submit --wait without --idempotency-key." negatable:""`
}

// cancelRules say what cancels the ticket that a command waits for.
type cancelRules struct{ cancelOnInterrupt, cancelOnTimeout bool }

// rules returns the values of the flags, with byDefault for one that was not given.
func (f interruptFlags) rules(byDefault bool) cancelRules {
	return cancelRules{
		cancelOnInterrupt: *cmp.Or(f.CancelOnInterrupt, &byDefault),
		cancelOnTimeout:   *cmp.Or(f.CancelOnTimeout, &byDefault),
	}
}

// catchHangup makes SIGHUP end the wait like the other signals, if the ticket is then to be cancelled. Under nohup, the signal
// stays ignored.
func (r cancelRules) catchHangup(env environment) (_ environment, stop func()) {
	if !r.cancelOnInterrupt || env.sharesProcess || signal.Ignored(syscall.SIGHUP) {
		return env, func() {}
	}
	env.ctx, stop = signal.NotifyContext(env.ctx, syscall.SIGHUP)
	return env, stop
}

// interruptGrace is how long a command goes on after a signal. CI systems kill a cancelled job after 7.5 to 10 s.
const interruptGrace = 6 * time.Second

// lasting returns the context for requests that a signal must not break off. If the ticket is to be withdrawn, it ends
// interruptGrace after ctx.
func (to follower) lasting(ctx context.Context) (context.Context, context.CancelFunc) {
	if !to.cancelOnInterrupt {
		return context.WithCancel(ctx)
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(deadline.Of(interruptGrace), cancel) })
	return longer, func() {
		stop()
		cancel()
	}
}

// timeoutGrace is how long a command goes on after its timeout, to learn the outcome of a call that is being sent.
const timeoutGrace = 2 * time.Minute

func (to follower) withdrawAfterTimeout(env environment, remote *client.Client) error {
	_, _ = fmt.Fprintln(env.stderr, "The wait timed out. Cancelling the ticket.")
	lasting, stop := to.lasting(env.ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(lasting, deadline.Of(timeoutGrace))
	defer cancel()
	return to.withdrawTicket(ctx, env, remote, "the command that waited for it timed out")
}

// withdrawTicket cancels the ticket, and ends with the ticket's real state.
func (to follower) withdrawTicket(ctx context.Context, env environment, remote *client.Client, reason string) error {
	id := term.Line(to.id)
	t, err := remote.Cancel(ctx, to.id, reason)
	if errors.Is(err, client.Code("already_final")) {
		t, err = remote.Ticket(ctx, to.id)
	}
	if err != nil {
		_, _ = fmt.Fprintf(env.stderr, "The cancel failed, so the call may still be sent: %s\nTry again with:  countersign cancel %s\n", term.Line(err.Error()), id)
		return codedError{reportedError{err}, exitNotDone}
	}
	switch {
	case !t.Done:
		_, _ = fmt.Fprintln(env.stderr, "The cancel came too late: the call is being sent.")
		if t, err = remote.Wait(ctx, to.id); err != nil {
			_, _ = fmt.Fprintf(env.stderr, "Its outcome is not known yet. Continue with:  countersign wait --result %s\n", id)
			return codedError{reportedError{err}, exitNotDone}
		}
	case t.State == client.Cancelled:
	case t.Error != nil && t.Error.Code == outcome.Cancelled:
		_, _ = fmt.Fprintln(env.stderr, "The cancel stopped the further attempts. An earlier one was made.")
	default:
		_, _ = fmt.Fprintf(env.stderr, "The cancel came too late: the ticket has ended as %s.\n", term.Line(string(t.State)))
	}
	return to.end(ctx, env, remote, t)
}
