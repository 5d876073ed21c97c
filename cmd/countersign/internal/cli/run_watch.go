package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/client"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

// A command gets the last third of its run to clean up, but no more than maxCleanUp. Its key still works during that time.
const (
	cleanUpDivisor = 3
	maxCleanUp     = 30 * time.Second
)

// termination is the decision to send SIGTERM to the command. It is made once, because some programs give up their
// cleanup at a second signal. Read its flags only after the watchers have returned.
type termination struct {
	once sync.Once
	// stop is closed when the command must be terminated.
	stop chan struct{}
	// atTimeLimit means that this process terminated the command before the gate had ended the run.
	begun, atTimeLimit bool
}

func (g *gatedCommand) terminate(why string, atTimeLimit bool) {
	g.termination.once.Do(func() {
		g.say("%s; terminating the command", why)
		g.termination.begun, g.termination.atTimeLimit = true, atTimeLimit
		close(g.termination.stop)
	})
}

// keepAlive sends heartbeats, and has the command terminated once the run was stopped or has reached a limit. An
// unreachable server does not end the command.
func (g *gatedCommand) keepAlive(ctx context.Context, started *client.StartedRun) {
	for ctx.Err() == nil {
		sleep.For(ctx, started.HeartbeatEvery)
		one, cancel := context.WithTimeout(ctx, runRequestLimit)
		t, err := started.Heartbeat(one)
		cancel()
		if why := cmp.Or(keyRejection(err), cutShort(t)); why != "" {
			g.terminate(why, false)
			return
		}
	}
}

// keyRejection says why the gate has rejected the run's key, as it does once its caller is removed. It returns "" for any
// other error.
func keyRejection(err error) string {
	p, ok := errors.AsType[*client.ProblemError](err)
	if !ok || p.Status != http.StatusUnauthorized || p.Code == "" {
		return ""
	}
	return "the gate rejects the run's key: " + p.Detail
}

// watchTimeLimit has the command terminated early enough to clean up within the approved time.
func (g *gatedCommand) watchTimeLimit(ctx context.Context, started *client.StartedRun) {
	run := started.Ticket.Run
	if run == nil || run.EndsAt == nil {
		return
	}
	limit, now := time.Duration(run.MaxDurationSeconds)*time.Second, g.env.now()
	cleanUp := min(limit/cleanUpDivisor, maxCleanUp)
	sleep.For(ctx, timeLeft(limit, now.Sub(g.askedAt), run.EndsAt.Sub(now))-cleanUp)
	if ctx.Err() == nil {
		g.terminate(fmt.Sprintf("the run reaches its limit of %s (max_duration) in %s", duration.AsConfigured(limit), cleanUp.Round(time.Second/10)), true)
	}
}

// timeLeft returns how long a run that has just started still lasts. byClock is the time until its end by this machine's
// clock, which may be wrong. The run began while the request for its start was under way, and that bounds the error.
func timeLeft(limit, sinceRequest, byClock time.Duration) time.Duration {
	return min(max(byClock, limit-sinceRequest), limit)
}

// cutShort says why the gate ended a run before its command exited, or returns "".
func cutShort(t client.Ticket) string {
	r := t.Run
	if r == nil {
		return ""
	}
	switch approvals.RunEnd(r.Ended) {
	case "", approvals.RunExited, approvals.RunLost:
		return ""
	case approvals.RunStopped:
		return withReason("the run was stopped by "+cmp.Or(r.StoppedBy, "its caller"), r.Reason)
	case approvals.RunTimeLimit:
		return "the run reached its limit of " + duration.AsConfigured(time.Duration(r.MaxDurationSeconds)*time.Second) + " (max_duration)"
	case approvals.RunCallLimit:
		return "the run reached its limit of " + plural.Count(r.MaxCalls, "call", "calls") + " (max_calls)"
	case approvals.RunInvalid:
	}
	return withReason("the run's approval no longer holds", r.Reason)
}
