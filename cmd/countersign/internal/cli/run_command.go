package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"countersign/client"
	"countersign/cmd/countersign/internal/child"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/concurrency/sleep"
)

type runCmd struct {
	remoteFlags
	waitFlags
	Justification  string    `help:"Why the command must run. The approvers read it." placeholder:"TEXT" short:"m"`
	File           []string  `help:"Bind the approval to this file's hash. May be repeated." placeholder:"FILE" sep:"none"`
	Show           string    `help:"Text file that approvers must read in the full view." placeholder:"FILE"`
	Redact         []string  `help:"Secret to remove from the command line, --justification and --show before they are sent. May be repeated." placeholder:"TEXT" sep:"none"`
	Metadata       []string  `help:"Metadata that comes back with the ticket, as name=value. May be repeated." placeholder:"K=V" sep:"none"`
	Callback       string    `help:"Where the outcome is posted." placeholder:"URL"`
	OnBehalfOf     filled    `help:"Person the run is for, who then cannot approve it." placeholder:"PERSON"`
	IdempotencyKey filled    `help:"Key with which a restarted job resumes its ticket." placeholder:"KEY"`
	Name           string    `arg:"" help:"Name of the run in the configuration."`
	Command        arguments `arg:"" optional:"" help:"The command and its arguments, after --."`
}

// Help is shown below the flags.
func (runCmd) Help() string {
	return `Asks for approval, then starts the command once:

  countersign run deploy --justification "release 4.2" -- ./deploy.sh
  countersign run apply --file plan.out --show plan.txt -- terraform apply plan.out

The command gets the run's own key in $COUNTERSIGN_KEY. Its calls under the rules that the run covers
need no further approval. Input, output, signals and the exit status are passed on. If the command
does not start, the exit code is one of those below, or 127 or 126 as in a shell.

Ctrl-C and --timeout cancel the ticket, unless --idempotency-key allows resuming it.

` + remoteHelp
}

const (
	// runRetryPause separates attempts to reach a server that is down or has halted calls.
	runRetryPause = 2 * time.Second
	// runReportLimit bounds the attempts to report the exit status, and runRequestLimit one heartbeat or cancellation.
	runReportLimit  = 2 * time.Minute
	runRequestLimit = 10 * time.Second
	// maxStopReason is in characters.
	maxStopReason = 200
)

// gatedCommand is one use of the run command.
type gatedCommand struct {
	runCmd
	env     environment
	remote  *client.Client
	request client.RunRequest
	// callerKey is what the command must not get.
	callerKey string
	// progress is the line about the approval that was printed last.
	progress string
	// askedAt is when this process sent the request that started the run.
	askedAt time.Time
	// termination says whether and why the command was told to terminate.
	termination termination
	// interrupts holds a SIGINT that the command did not handle.
	interrupts chan os.Signal
}

type stopCmd struct {
	remoteFlags
	Reason string `help:"The reason, for the caller and the audit log." placeholder:"TEXT" short:"m"`
	ID     string `arg:"" type:"id" help:"The run's ticket."`
}

// Help is shown below the flags.
func (stopCmd) Help() string {
	return "The run's key stops working, and its command is terminated. A run that was not started is cancelled.\n\n" + remoteHelp
}

// Run stops a run.
func (c stopCmd) Run(env environment) error {
	return c.act(env, func(remote *client.Client) (client.Ticket, error) { return remote.StopRun(env.ctx, c.ID, c.Reason) })
}

// Run asks for approval and runs the command.
func (c runCmd) Run(env environment) error {
	g, err := c.prepare(env)
	if err != nil {
		return err
	}
	signal.Notify(g.interrupts, os.Interrupt)
	err = g.run()
	if signal.Stop(g.interrupts); len(g.interrupts) > 0 {
		return codedError{cmp.Or[error](err, reportedError{context.Canceled}), child.Interrupted}
	}
	return err
}

func (g *gatedCommand) run() error {
	t, err := g.remote.RequestRun(g.env.ctx, g.request)
	if p, ok := errors.AsType[*client.ProblemError](err); ok && p.Status == http.StatusRequestEntityTooLarge && g.Show != "" {
		err = fmt.Errorf("--show: %s is too large for the server; show a summary, and bind the whole file with --file: %w", g.Show, err)
	}
	if err != nil {
		return withExitCode(err)
	}
	g.say("run %s is ticket %s", g.Name, t.ID)
	started, err := g.awaitStart(t.ID)
	if err != nil {
		return err
	}
	status, err := g.execute(started)
	return g.finish(started, status, err)
}

// prepare checks everything that can be checked before anyone is asked.
func (c runCmd) prepare(env environment) (g *gatedCommand, err error) {
	if len(c.Command) == 0 {
		return nil, usageError{fmt.Errorf("give the command after --, as in: countersign run %s -- ./deploy.sh", term.Line(c.Name))}
	}
	if _, err := child.Resolve(c.Command); err != nil {
		return nil, codedError{escapedError{fmt.Errorf("no approval was requested: %w", err)}, child.FailureStatus(err)}
	}
	g = &gatedCommand{runCmd: c, env: env, termination: termination{stop: make(chan struct{})}, interrupts: make(chan os.Signal, 1)}
	if g.remote, err = c.connect(env); err != nil {
		return nil, err
	}
	g.callerKey = strings.TrimSpace(env.getenv("COUNTERSIGN_KEY"))
	if isFile(c.KeyFile) {
		key, _ := c.key(env) // connect has just read it
		g.callerKey = string(key)
	}
	if g.request, err = g.newRequest(); err != nil {
		return nil, usageError{err}
	}
	return g, nil
}

// say prints a line on standard error. Standard output belongs to the command.
func (g *gatedCommand) say(format string, args ...any) {
	if !g.JSON {
		_, _ = fmt.Fprintln(g.env.stderr, "countersign:", term.Line(fmt.Sprintf(format, args...)))
	}
}

// sayJSON prints the ticket on standard error, if --json asks for that.
func (g *gatedCommand) sayJSON(t client.Ticket) {
	if g.JSON {
		_, _ = fmt.Fprintln(g.env.stderr, term.JSON(strings.TrimSpace(string(t.Raw))))
	}
}

// awaitStart waits for the approval and uses it. It cancels a ticket that no process will ever start.
func (g *gatedCommand) awaitStart(id string) (*client.StartedRun, error) {
	ctx := g.env.ctx
	if g.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, g.Timeout)
		defer cancel()
	}
	started, err := g.start(ctx, id)
	var changed changedFileError
	switch {
	case err == nil:
		return started, nil
	case errors.As(err, &changed):
		return nil, codedError{fmt.Errorf("the command was not started: %w; %s", escapedError{err}, g.cancel(id, err.Error())), exitEnded}
	case codeOf(err) == exitUpstream: // a run has no upstream: its approval no longer holds
		return nil, codedError{fmt.Errorf("the command was not started: %w", escapedError{err}), exitEnded}
	case ctx.Err() == nil:
		return nil, withExitCode(fmt.Errorf("the command was not started: %w", err))
	}
	next := "the ticket stays open, and the same command resumes it"
	if g.IdempotencyKey == "" {
		next = g.cancel(id, "the caller stopped waiting")
	}
	return nil, codedError{errors.New("stopped waiting, and the command was not started; " + next), exitNotDone}
}

// cancel cancels the ticket, and says whether that worked.
func (g *gatedCommand) cancel(id, reason string) string {
	ctx, stop := context.WithTimeout(context.WithoutCancel(g.env.ctx), runRequestLimit)
	defer stop()
	if _, err := g.remote.Cancel(ctx, id, reason); err != nil {
		return "the ticket could not be cancelled: " + term.Line(err.Error())
	}
	return "the ticket is cancelled"
}

// start follows the ticket until the server lets this process start the command.
func (g *gatedCommand) start(ctx context.Context, id string) (*client.StartedRun, error) {
	var version int64
	var refusal error
	for {
		t, err := g.remote.Changed(ctx, id, version)
		if err != nil {
			return nil, err
		}
		g.sayJSON(t)
		switch version = t.Version; {
		case t.ExecutionStartedAt != nil:
			return nil, fmt.Errorf("ticket %s was already started at %s, and one approval starts one command; to ask again, use a new --idempotency-key",
				t.ID, formatUTC(*t.ExecutionStartedAt))
		case t.Done:
			return nil, withDenials(t)
		case t.State != client.Approved:
			refusal = nil // the start found that an approval no longer counts
			g.sayProgress(stillNeeded(t))
			continue
		case refusal != nil:
			return nil, refusal
		}
		if err := checkFiles(g.request.Files); err != nil {
			return nil, err
		}
		g.askedAt = g.env.now()
		started, err := g.remote.StartRun(ctx, id, g.request.Command, g.request.Files)
		if err == nil {
			return started, nil
		}
		if version = 0; !mayPass(err) {
			refusal = err // the ticket may have a better reason
			continue
		}
		why := err.Error()
		if p, ok := errors.AsType[*client.ProblemError](err); ok {
			why = cmp.Or(p.Detail, why)
		}
		g.sayProgress("approved, and waiting to start: " + why)
		sleep.For(ctx, runRetryPause)
	}
}

// mayPass reports whether a request failed because the server is unreachable, busy or halted.
func mayPass(err error) bool {
	var problem *client.ProblemError
	return !errors.As(err, &problem) || problem.Status >= http.StatusInternalServerError || problem.Status == http.StatusTooManyRequests
}

func (g *gatedCommand) sayProgress(line string) {
	if line != g.progress {
		g.progress = line
		g.say("%s", line)
	}
}

// stillNeeded says what an open ticket waits for.
func stillNeeded(t client.Ticket) string {
	if q := t.Question; q != nil && t.State == client.NeedsInfo {
		return fmt.Sprintf("%s asks: %q; reply with: countersign answer --question %d %s TEXT", t.Name(q.Person), q.Text, q.Number, t.ID)
	}
	text := "waiting for approval"
	if s := t.Stage; s != nil {
		text = fmt.Sprintf("stage %d of %d (%s) has %d of %d approvals", s.Index, s.Of, s.Name, s.Have, s.Needed)
	}
	if len(t.WaitingFor) > 0 {
		text += "; waiting for " + listPeople(t.WaitingFor, t.Names)
	}
	if t.Stalled != nil {
		text += "; stalled: " + t.Stalled.Reason
	}
	return text
}

// withDenials returns the error of a ticket that ended unstarted, with the comments of those who denied it.
func withDenials(t client.Ticket) error {
	err := cmp.Or(t.Err(), errors.New("the ticket has ended"))
	for _, d := range t.Decisions {
		if d.Verdict == string(client.Deny) && !strings.Contains(err.Error(), d.Comment) {
			err = fmt.Errorf("%w; %s: %s", err, t.Name(d.Person), d.Comment)
		}
	}
	return err
}

// execute runs the command and keeps the run alive meanwhile. An error means that the command did not start.
func (g *gatedCommand) execute(started *client.StartedRun) (status int, err error) {
	if err := cmp.Or(checkFiles(g.request.Files), g.env.ctx.Err()); err != nil { // StartRun may have retried for a while
		return exitEnded, err
	}
	words, err := child.Resolve(replaceKey(g.Command, g.callerKey, string(started.Key)))
	if err != nil {
		return child.FailureStatus(err), err
	}
	g.say("approved; starting the command")
	ctx, cancel := context.WithCancel(context.WithoutCancel(g.env.ctx)) // a signal is the command's to handle
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { g.keepAlive(ctx, started) })
	watching.Go(func() { g.watchTimeLimit(ctx, started) })

	cmd := exec.CommandContext(ctx, words[0], words[1:]...) //nolint:gosec // the user's own command
	cmd.Stdin, cmd.Stdout, cmd.Stderr = g.env.stdin, g.env.stdout, g.env.stderr
	cmd.Env = append(replaceKey(os.Environ(), g.callerKey, string(started.Key)), "COUNTERSIGN_KEY="+string(started.Key),
		"COUNTERSIGN_URL="+cmp.Or(g.Server, g.env.getenv("COUNTERSIGN_URL")), "COUNTERSIGN_RUN="+started.Ticket.ID)
	result, err := child.Run(cmd, g.termination.stop)
	if len(result.Left) > 0 {
		_, _ = fmt.Fprintln(g.env.stderr, "countersign: the command has exited, but these of its processes still run after SIGTERM:", result.Left)
	}
	signal.Stop(g.interrupts)
	if len(g.interrupts) > 0 { // it was the command's to handle
		<-g.interrupts
	}
	if result.Interrupted {
		g.interrupts <- os.Interrupt
	}
	signal.Notify(g.interrupts, os.Interrupt)
	return result.Status, err
}

// finish reports the exit status and returns it. A command that hid the early end of its run does not count as a success.
func (g *gatedCommand) finish(started *client.StartedRun, status int, notStarted error) error {
	if notStarted != nil { // otherwise the record reads as if the command had run and failed
		ctx, cancel := context.WithTimeout(context.WithoutCancel(g.env.ctx), runRequestLimit)
		defer cancel()
		reason := term.Truncate("the command was not started: "+g.hide(notStarted.Error()), maxStopReason)
		_, _ = g.remote.StopRun(ctx, started.Ticket.ID, reason) // the report still ends the run
	}
	t, err := g.report(started, status)
	if err != nil {
		_, _ = fmt.Fprintln(g.env.stderr, "countersign: the exit status was not reported, so the ticket's outcome will be unknown:", term.Line(err.Error()))
	} else {
		g.sayJSON(t)
	}
	switch terminated := g.termination.begun; {
	case notStarted != nil:
		return codedError{escapedError{fmt.Errorf("the command was not started: %w", notStarted)}, status}
	case status == 0 && terminated:
		return codedError{errors.New("the command exited with 0 after it was told to terminate"), exitEnded}
	case status == 0 && keyRejection(err) != "":
		return codedError{errors.New("the command exited with 0, but its run had ended early"), exitEnded}
	case status == 0 && t.State == client.Failed:
		return codedError{escapedError{t.Err()}, exitEnded}
	case status == 0:
		return nil
	case !terminated && cutShort(t) != "":
		g.say("%s", cutShort(t))
	}
	return codedError{reportedError{errors.New("exit status " + strconv.Itoa(status))}, status}
}

// report sends the exit status. It outlasts a restart of the server, unless the user interrupts it.
func (g *gatedCommand) report(started *client.StartedRun, status int) (client.Ticket, error) {
	ctx, stop := signal.NotifyContext(context.WithoutCancel(g.env.ctx), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, runReportLimit)
	defer cancel()
	if status < 0 || status > 255 { // Windows has larger ones
		status = 255
	}
	finish := started.Finish
	if g.termination.atTimeLimit {
		finish = started.FinishAtTimeLimit
	}
	for {
		t, err := finish(ctx, status)
		if err == nil || !mayPass(err) {
			return t, err
		}
		g.sayProgress("the command has exited; waiting for the server to report that")
		if sleep.For(ctx, runRetryPause); ctx.Err() != nil {
			return t, err
		}
	}
}
