package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/call/describe"
	"countersign/internal/deadline"
)

type waitCmd struct {
	remoteFlags
	waitFlags
	interruptFlags
	Result bool   `help:"Print the upstream's response body at the end. Events then go to standard error."`
	ID     string `arg:"" type:"id" help:"The ticket."`
}

// Help is shown below the flags.
func (waitCmd) Help() string {
	return `Prints one line per event until the ticket ends. Ctrl-C and --timeout end only the wait, unless
you add --cancel-on-interrupt or --cancel-on-timeout.

` + remoteHelp
}

type waitFlags struct {
	Timeout time.Duration `help:"Maximum time to wait, such as 10m. Default: no limit." placeholder:"TIME"`
}

// Run waits for one ticket.
func (c waitCmd) Run(env environment) error {
	rules := c.rules(false)
	if rules.cancelOnTimeout && c.Timeout <= 0 {
		return usageError{errors.New("--cancel-on-timeout needs --timeout")}
	}
	env, stop := rules.catchHangup(env)
	defer stop()
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	f := follower{id: c.ID, unseen: true, json: c.JSON, lines: env.stdout, body: c.Result && !c.JSON, cancelRules: rules}
	if c.JSON || c.Result {
		f.lines = env.stderr
	}
	return c.follow(env, remote, f)
}

// follower holds the settings for following one ticket.
type follower struct {
	cancelRules
	id string
	// unseen is set until the server has responded once. A wait retries after failures, so a wrong address would
	// otherwise never fail.
	unseen bool
	// lines receives the events.
	lines io.Writer
	// At the end, json prints the ticket and body prints the upstream's response.
	json, body bool
	// submitted means that this command made the call, so that running it again would repeat the call.
	submitted bool
}

// follow prints a ticket's events until it is done or the wait times out.
func (f waitFlags) follow(env environment, remote *client.Client, to follower) error {
	ctx := env.ctx
	if f.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.Timeout)
		defer cancel()
	}
	lasting, stop := to.lasting(ctx)
	defer stop()
	if to.unseen {
		if _, err := remote.Ticket(lasting, to.id); err != nil && (ctx.Err() == nil || !to.cancelOnTimeout) {
			return withExitCode(err)
		}
	}
	last, err := timeline(ctx, env, remote, to)
	var t client.Ticket
	if err == nil {
		t, err = remote.Wait(ctx, to.id)
	}
	var refused *client.ProblemError
	switch {
	case err != nil && to.cancelOnInterrupt && env.ctx.Err() != nil:
		return to.withdrawTicket(lasting, env, remote, "the command that waited for it was interrupted")
	case err != nil && to.cancelOnTimeout && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return to.withdrawAfterTimeout(env, remote)
	case keyRejected(err):
		return to.endWithoutKey(env, client.Ticket{ID: to.id, State: last.State, Done: last.Done})
	case err != nil && ctx.Err() != nil && !errors.As(err, &refused):
		to.printWaiting(env, remote)
		_, _ = fmt.Fprintf(env.stderr, "Stopped waiting; the ticket is still open. Continue with:  countersign wait %s\n", term.Line(to.id))
		return codedError{reportedError{err}, exitNotDone}
	case err != nil:
		return withExitCode(err)
	}
	return to.end(lasting, env, remote, t)
}

// end prints the requested output for a finished ticket.
func (to follower) end(ctx context.Context, env environment, remote *client.Client, t client.Ticket) error {
	failedWithResponse := t.State == client.Failed && t.SendState == client.SendStateSent
	found := t.Finding != nil && (t.Finding.Outcome != t.State || failedWithResponse)
	if found { // no event says so
		_, _ = fmt.Fprintln(env.stderr, term.Line(findingLine(t)))
	}
	if to.json {
		if err := printJSON(env, t.Raw); err != nil {
			return err
		}
	}
	if to.body {
		result, err := remote.Result(ctx, t.ID)
		switch {
		case err == nil:
			if err := printBody(env, result); err != nil {
				return err
			}
			if result.Truncated && t.Err() == nil && to.safeToRepeat(t) {
				return errTruncated
			}
		case keyRejected(err):
			return to.endWithoutKey(env, t)
		case !errors.Is(err, client.ErrNoResult):
			return withExitCode(err)
		}
	}
	if err := t.Err(); err != nil && found { // the error's advice to check the upstream is outdated
		return codedError{reportedError{err}, codeOf(err)}
	}
	return withExitCode(t.Err())
}

// safeToRepeat reports whether a script may run the command again after an error.
func (to follower) safeToRepeat(t client.Ticket) bool {
	return !to.submitted || t.Reads
}

// errTruncated ends a command after [printBody] has warned.
var errTruncated error = codedError{reportedError{errors.New(describe.TruncatedMark)}, exitTruncated}

func keyRejected(err error) bool {
	problem, ok := errors.AsType[*client.ProblemError](err)
	return ok && problem.Status == http.StatusUnauthorized
}

// endWithoutKey ends a wait during which the key or token has expired. The exit code is that of the ticket as it was last
// seen, because "not allowed" would tell a script that no call was made.
func (to follower) endWithoutKey(env environment, t client.Ticket) error {
	id := term.Line(to.id)
	if !t.Done {
		_, _ = fmt.Fprintf(env.stderr, "The key expired or was revoked during the wait, and the call may still be sent. Continue with a new key:  countersign wait --result %s\n", id)
		return codedError{reportedError{t.Err()}, exitNotDone}
	}
	if to.json || to.body {
		_, _ = fmt.Fprintf(env.stderr, "The ticket ended as %s, but the key expired or was revoked before the result could be read. Read it with a new key:  countersign wait --result %s\n",
			term.Line(string(t.State)), id)
	}
	return withExitCode(t.Err())
}

// printBody prints the upstream's response body, and warns if it was truncated.
func printBody(env environment, result client.Result) error {
	if err := writeBody(env.stdout, result.Body); err != nil {
		return err
	}
	if result.Truncated {
		_, _ = fmt.Fprintln(env.stderr, "countersign: the upstream's response was truncated at its size limit (max_response), or broke off")
	}
	return nil
}

// timeline streams a ticket's events, and returns the last one. A server without streaming is not an error, because the
// caller then polls the ticket.
func timeline(ctx context.Context, env environment, remote *client.Client, to follower) (last client.Event, _ error) {
	p, day := styleFor(env, to.lines), env.now().Local().Format(time.DateOnly)
	name := namesOnTicket(ctx, remote, to.id)
	for e, err := range remote.Events(ctx, to.id, 0) {
		var problem *client.ProblemError
		switch {
		case errors.As(err, &problem) && problem.Status == http.StatusNotAcceptable:
			return last, nil
		case err != nil:
			return last, err
		}
		last = e
		if to.errorFollows(ctx, env, remote, e) {
			e.Data = client.EventData{SupersededBy: e.Data.SupersededBy}
		}
		if line := eventLine(p, e, name); line != "" {
			if on := e.At.Local().Format(time.DateOnly); on != day { // lines show only the time, and a wait can take days
				day, line = on, on+"\n"+line
			}
			if _, err := fmt.Fprintln(to.lines, line); err != nil {
				return last, err
			}
		}
		if e.Done && !resolvedSince(ctx, remote, e) {
			break
		}
	}
	return last, nil
}

// errorFollows reports whether the command's error will give the reason of a final event to the same reader. A pipe on
// standard output does not get that error.
func (to follower) errorFollows(ctx context.Context, env environment, remote *client.Client, e client.Event) bool {
	piped := to.lines == env.stdout && stdoutStyle(env).Width == 0
	if !e.Done || e.Data.Error == nil || piped {
		return false
	}
	t, err := remote.Ticket(ctx, to.id)
	return err == nil && t.Finding == nil && t.Error != nil && t.Error.Detail == e.Data.Error.Detail
}

// resolvedSince reports whether the unknown outcome of an event is known by now. A later event then says so.
func resolvedSince(ctx context.Context, remote *client.Client, e client.Event) bool {
	if e.State != client.OutcomeUnknown {
		return false
	}
	t, err := remote.Ticket(ctx, e.TicketID)
	return err == nil && t.State != e.State
}

// printWaiting says why an approved call still waits, if the server tells at once.
func (to follower) printWaiting(env environment, remote *client.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(env.ctx), deadline.Of(time.Second))
	defer cancel()
	if t, err := remote.Ticket(ctx, to.id); err == nil && t.Waiting != nil {
		_, _ = fmt.Fprintf(env.stderr, "The call waits because %s. It can wait until %s.\n", term.Line(t.Waiting.Detail), formatLocal(t.Waiting.Until))
	}
}
