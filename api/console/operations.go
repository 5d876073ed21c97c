package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/callbacks"
	"countersign/db/execution"
	"countersign/db/reports"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/deadline"
	"countersign/internal/incident"
)

// operationsPage shows the service's health, and what needs an operator.
type operationsPage struct {
	Incidents []incident.Incident
	Vitals    execution.Vitals
	Processes []execution.Process
	// Unknown and MoreUnknown list the calls in doubt. Stuck lists those that have been executing for too long.
	Unknown     []doubtRow
	Stuck       []item
	MoreUnknown []string
	// Waiting lists the approved calls that wait. WaitingCut means that there may be more.
	Waiting    []waitingRow
	WaitingCut bool
	Endpoints  []callbacks.Endpoint
	// Retried are the callbacks that have failed and will be tried again. DeadLetters were given up.
	Retried, DeadLetters []deliveryRow
	Lanes                []reports.HeldUp
	// Upstreams has their health, from the newest HealthTickets tickets.
	Upstreams     []upstreamRow
	HealthTickets int
	// Slack is nil if the configuration has no Slack app. Socket is true in Socket Mode.
	Slack  *slackstate.Connection
	Socket bool
	// AppShared is true if another installation is connected to the Slack app.
	AppShared bool
	// Switch is true if there is a kill switch, and Halted if it stops all calls.
	Switch, Halted bool
	// Notice is the result of the action that was just taken.
	Notice string
	// Resolved is the result of a finding on several calls.
	Resolved batchResult
	// Operates is true for an operator. An auditor can only read.
	Operates bool
	Now      time.Time
}

// InDoubt counts the calls in doubt.
func (p operationsPage) InDoubt() int64 { return int64(len(p.Unknown) + len(p.MoreUnknown)) }

// LogBehind reports whether events wait too long for their place in the audit log.
func (p operationsPage) LogBehind() bool { return p.Vitals.LogLag > 30*time.Second }

// Quiet reports whether nothing on the page needs an operator.
func (p operationsPage) Quiet() bool {
	vitals := p.Vitals
	listed := len(p.Incidents) + len(p.Unknown) + len(p.Stuck) + len(p.DeadLetters) + len(p.Lanes)
	failing := vitals.Stuck + vitals.EndpointsDisabled + vitals.EndpointsFailing
	stopped := p.Halted || vitals.Hold != approvals.HoldNone || vitals.Workers == 0
	return listed == 0 && failing == 0 && !stopped && !p.slackFails() && !p.LogBehind() && !execution.Differ(p.Processes)
}

func (p operationsPage) slackFails() bool {
	if p.Slack == nil {
		return false
	}
	losesClicks := p.Socket && (!p.Slack.SocketOpen || p.AppShared)
	return p.SenderStopped() || p.Slack.Sender.Open || losesClicks
}

// SenderStopped reports whether no process sends to Slack. A sender that waits out an outage holds no lease, but still runs.
func (p operationsPage) SenderStopped() bool {
	paused := p.Slack.Sender.Open && slices.ContainsFunc(p.Processes, func(p execution.Process) bool { return p.Works })
	return !p.Slack.Sending && !paused
}

// Full reports whether a list of this length may have been cut off.
func (operationsPage) Full(length int) bool { return length == maxListed }

// operationNotices maps the "done" query parameter to the notice after an action.
var operationNotices = map[string]string{
	"halt": "All upstream calls are halted.", "resume": "Upstream calls are resumed.", "redelivered": "The callback will be sent again.",
	"on": "The receiver gets callbacks again.", "off": "The receiver is switched off. Its callbacks are kept until you switch it on again.",
}

// operations shows the page System: first what needs an operator, and then the health of each part.
func (v *visit) operations() error { return v.showOperations(http.StatusOK, batchResult{}) }

func (v *visit) showOperations(status int, resolved batchResult) error {
	page := operationsPage{Resolved: resolved, Operates: v.may(operator), Now: v.now, Notice: operationNotices[v.r.URL.Query().Get("done")]}
	var err error
	if page.Incidents, err = v.store.Incidents(v.ctx()); err != nil {
		return err
	}
	if page.Vitals, err = v.store.Vitals(v.ctx()); err != nil {
		return err
	}
	if page.Processes, err = v.store.Processes(v.ctx()); err != nil {
		return err
	}
	if page.Unknown, page.MoreUnknown, err = v.callsInDoubt(resolved.Selected); err != nil {
		return err
	}
	if err := v.addUnfinishedCalls(&page); err != nil {
		return err
	}
	if page.Endpoints, err = v.store.Endpoints(v.ctx(), callbacks.EndpointFilter{}); err != nil {
		return err
	}
	slices.SortStableFunc(page.Endpoints, func(a, b callbacks.Endpoint) int { return severity(b) - severity(a) })
	if page.Retried, page.DeadLetters, err = v.failedCallbacks(); err != nil {
		return err
	}
	if page.Lanes, err = v.heldUp(); err != nil {
		return err
	}
	page.HealthTickets = healthTickets
	if page.Upstreams, err = v.upstreamRows(page); err != nil {
		return err
	}
	if page.Socket = v.config.Slack.Mode == "socket"; v.config.Slack.Configured() {
		slack, err := v.store.SlackConnection(v.ctx())
		if err != nil {
			return err
		}
		page.AppShared = slack.AppShared
		page.Slack = &slack
	}
	if page.Switch = v.c.Calls != nil; page.Switch {
		if page.Halted, err = v.c.Calls.Halted(v.ctx()); err != nil {
			return err
		}
	}
	return v.render(status, "operations", page)
}

// waitingRow is an approved call that waits, with the reason.
type waitingRow struct {
	Item item
	Why  string
	// Unusual is as in [story.Wait].
	Unusual bool
}

// addUnfinishedCalls adds the calls that wait, and those that have been executing for too long.
func (v *visit) addUnfinishedCalls(page *operationsPage) error {
	for _, state := range []approvals.State{approvals.Executing, approvals.Approved} {
		tickets, err := v.store.Tickets(v.ctx(), tickets.Filter{States: []approvals.State{state}, Limit: maxListed})
		if err != nil {
			return err
		}
		page.WaitingCut = page.WaitingCut || page.Full(len(tickets))
		for _, t := range tickets {
			delay, err := v.store.Delay(v.ctx(), t)
			if err != nil {
				return err
			}
			if wait := story.WaitOf(t, delay, v.now); wait != nil {
				page.Waiting = append(page.Waiting, waitingRow{Item: v.item(t), Why: wait.Text(clock), Unusual: wait.Unusual})
			} else if t.Plan.Run == nil && v.now.Sub(t.UpdatedAt) >= stuckAfter {
				page.Stuck = append(page.Stuck, v.item(t))
			}
		}
	}
	return nil
}

// openIncidents counts the open incidents for an operator. It returns 0 after an error, so that the page is still shown.
func (v *visit) openIncidents() int {
	if !v.may(operator) {
		return 0
	}
	ctx, cancel := context.WithTimeout(v.ctx(), deadline.Of(time.Second))
	defer cancel()
	n, _ := v.store.OpenIncidents(ctx)
	return n
}

// river serves River's UI. It needs inline styles, so its content security policy allows them. Inline scripts stay
// forbidden.
func (v *visit) river() error {
	if v.c.Jobs == nil {
		return errNoPage
	}
	v.w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'self' 'unsafe-inline'; script-src 'self'; img-src 'self' data:; "+
		"font-src 'self'; connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'")
	v.c.Jobs.ServeHTTP(v.w, v.r)
	return nil
}

// switchCalls halts or resumes all upstream calls.
func (v *visit) switchCalls() error {
	why := strings.TrimSpace(v.r.PostFormValue("reason"))
	if v.c.Calls == nil || utf8.RuneCountInString(why) > approvals.MaxComment {
		return errForm
	}
	var err error
	to := v.r.PostFormValue("to")
	switch to {
	case "halt":
		err = v.c.Calls.Halt(v.ctx(), v.actor(), why)
	case "resume":
		err = v.c.Calls.Resume(v.ctx(), v.actor(), why)
	default:
		return errForm
	}
	if err != nil {
		return err
	}
	return v.redirect("/console/operations?done=" + to)
}

// stuckAfter is longer than any upstream may take.
const stuckAfter = 3 * time.Minute

// severity ranks an endpoint. Those that need an operator come first.
func severity(e callbacks.Endpoint) int {
	switch {
	case e.Disabled():
		return 3
	case !e.FailingSince.IsZero():
		return 2
	case e.Verification == callbacks.Unverified:
		return 1
	}
	return 0
}

// switchEndpoint enables or disables a callback endpoint.
func (v *visit) switchEndpoint() error {
	id, to, why := v.r.PathValue("id"), v.r.PostFormValue("to"), strings.TrimSpace(v.r.PostFormValue("reason"))
	if utf8.RuneCountInString(why) > approvals.MaxComment {
		return errForm
	}
	var err error
	switch to {
	case "on":
		_, err = v.store.EnableEndpoint(v.ctx(), id, v.actor())
	case "off":
		err = v.store.DisableEndpoint(v.ctx(), id, v.actor(), cmp.Or(why, "switched off in the console"))
	default:
		return errForm
	}
	if err != nil {
		return err
	}
	return v.redirect("/console/operations?done=" + to)
}
