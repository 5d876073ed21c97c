package doctor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/api/slack"
	"countersign/cmd/countersign/internal/service"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/slackstate"
	"countersign/internal/incident"
	"countersign/internal/text/plural"
)

const (
	runSlackCheck = "run countersign slack check while the service runs"
	// rejectedAdvice is for blocks that Slack rejects. No setting causes that.
	rejectedAdvice = "no setting in Slack causes that, so please report it as a bug"
)

// refusedAdvice says what to do about a click that the service refused.
func refusedAdvice(why string) string {
	switch {
	case strings.HasPrefix(why, slack.ForeignClick):
		return "if those are yours, set slack.app_id and slack.team_ids to them, and restart the service"
	case strings.HasPrefix(why, "its timestamp"):
		return "set the clock of the service's machine (NTP)"
	}
	return "set slack.signing_secrets to the Signing Secret under Basic Information in the app's settings"
}

// openDatabase connects to the service's database. The caller must close the pool.
func (d *doctor) openDatabase(ctx context.Context) (_ *pgxpool.Pool, err error) {
	if d.data.URL == "" { // the database checks may not have run
		if d.data, err = service.FindDatabase(ctx, d.opts.DatabaseURL, d.config, d.opts.Getenv); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	return pg.Open(ctx, pg.PoolConfig{URL: d.data.URL, MaxConns: 1, Logger: slog.New(slog.DiscardHandler)})
}

// serviceState is what the running service has reported about Slack.
type serviceState struct {
	slackstate.Reports
	workers []execution.Process
	sender  slackstate.SenderStatus
	// appShared is set if Slack counted more connections than the service has.
	appShared bool
}

func readServiceState(ctx context.Context, pool *pgxpool.Pool) (s serviceState, err error) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	if s.Reports, err = slackstate.ReadReports(ctx, pool); err != nil {
		return s, err
	}
	processes, err := execution.Processes(ctx, pool)
	if err != nil {
		return s, err
	}
	for _, p := range processes {
		if p.Works {
			s.workers = append(s.workers, p)
		}
	}
	connection, err := slackstate.ReadConnection(ctx, pool)
	if err != nil {
		return s, err
	}
	if len(s.workers) > 0 { // a paused sender gives up its lease
		s.sender = connection.Sender
	}
	s.appShared = connection.AppShared
	return s, nil
}

// checkRunningService reports what the service has seen of Slack. A connection of doctor's own would receive some of the clicks.
func (d *doctor) checkRunningService(ctx context.Context) {
	var state serviceState
	pool, err := d.openDatabase(ctx)
	if err == nil {
		defer pool.Close()
		state, err = readServiceState(ctx, pool)
	}
	if err != nil && !errors.Is(err, service.ErrNoDatabase) {
		d.warn("cannot read what the service has seen of Slack: "+oneLine(err), "run countersign doctor --only database")
	}
	if err == nil && len(state.workers) == 0 && !d.opts.NotStarted {
		d.warn("no worker process is running, so no card is posted", "start the service")
	}
	d.reportConnections(state)
	if r := state.Rejected; r.What != "" {
		d.fail(fmt.Sprintf("at %s, Slack rejected %s", formatTime(r.At), r.What), "the service's log names the ticket; "+rejectedAdvice+". This line stays for an hour")
	}
	switch u := state.Refused; {
	case u.At.After(state.LastClick):
		d.warn(fmt.Sprintf("at %s, the service refused a request that may have been a click: %s", formatTime(u.At), u.What), refusedAdvice(u.What)+"; then "+runSlackCheck)
	case state.LastClick.IsZero():
		d.warn("no click has arrived in the last day, and only a click can prove that one does", runSlackCheck)
	default:
		d.ok("the last click arrived at " + formatTime(state.LastClick) + "; to test one now, " + runSlackCheck)
	}
}

// reportConnections reports a paused sender, and the Socket Mode connections of each worker.
func (d *doctor) reportConnections(state serviceState) {
	if state.sender.Open && !slices.ContainsFunc(d.incidents, incident.Incident.SilencesSlack) {
		d.fail("the service has paused its calls to Slack: "+state.sender.Reason,
			unlessOutage(state.sender.Reason, "check its bot token and the app's scopes; it tries again every minute"))
	}
	if !d.socketMode() {
		return
	}
	for _, p := range state.workers {
		worker := describeWorker(p)
		switch report := state.Sockets[p.ID]; {
		case report.Open > 0:
			d.ok(worker + " has " + plural.Count(report.Open, "connection", "connections") + " to Slack, as of " + state.Now.Sub(p.SeenAt).Round(time.Second).String() + " ago")
		case report.Problem != "":
			d.fail(worker+" is not connected to Slack: "+report.Problem, unlessOutage(report.Problem, "it keeps trying; a new slack.app_token needs a restart"))
		default:
			d.warn(worker+" has not reported a connection to Slack", "if it has just started, try again; a change of slack.mode needs a restart")
		}
	}
	if state.appShared {
		d.warn(service.SharedAppEffect, service.SharedAppAdvice+". Then restart this service to check again")
	}
}

func describeWorker(p execution.Process) string {
	return fmt.Sprintf("the worker on %s (process %d)", p.Host, p.PID)
}

func formatTime(at time.Time) string { return at.UTC().Format(time.RFC3339) }
