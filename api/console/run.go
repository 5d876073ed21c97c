package console

import (
	"slices"
	"time"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

// runSheet is what approving a run allows. It takes the place of the call on a sheet.
type runSheet struct {
	Heading, Text string
	Covers        []approvals.RunCover
}

// runSheetOf returns nil unless the ticket is a run.
func runSheetOf(t approvals.Ticket) *runSheet {
	if t.Plan.Run == nil {
		return nil
	}
	heading, text := describe.RunTerms(*t.Plan.Run)
	return &runSheet{Heading: heading, Text: text, Covers: t.Plan.Run.Covers}
}

// runView is a started run, on its own page or on that of a call that it covers.
type runView struct {
	ID, Name string
	// Use is the number of a covered call, or 0 on the run's own page.
	Use int
	// Ending is "" while the command is running.
	Count, Ending string
	// Failures counts the calls that did not succeed, or is "".
	Failures string
	Until    time.Time
	MayStop  bool
	// Calls are the latest calls, the newest first.
	Calls []item
}

// runView returns nil unless the ticket is a started run or one of its calls.
func (v *visit) runView(t approvals.Ticket) (*runView, error) {
	if t.Grant == nil || t.Grant.Run == nil {
		return nil, nil
	}
	out := &runView{ID: t.Grant.ID, Name: t.Grant.Run.Name, Until: t.Grant.ExpiresAt}
	if !t.OwnsGrant() {
		out.Use = t.Grant.Used
		return out, nil
	}
	out.Count, out.MayStop = describe.RunCount(t), t.Running(v.now) && v.config.MayRevoke(v.name, t)
	if !t.Running(v.now) {
		out.Ending = describe.RunEnding(t, v.now)
	}
	failures, err := v.store.RunFailures(v.ctx(), t)
	if err != nil {
		return nil, err
	}
	out.Failures = describe.RunFailures(failures)
	calls, err := v.store.GrantUses(v.ctx(), t.ID)
	calls = slices.DeleteFunc(calls, func(call approvals.Ticket) bool { return !v.config.Sees(v.name, call) })
	slices.Reverse(calls)
	out.Calls = v.items(calls[:min(len(calls), maxListed)])
	return out, err
}

// runEvents words the events of a run's ticket that would otherwise speak of a call.
var runEvents = map[approvals.EventType]string{
	approvals.EventCreated: "asked to run a command", approvals.EventViewed: "was shown the whole request",
	approvals.EventCancelled: "withdrew the request", approvals.EventCancelRequested: "stopped the run",
	approvals.EventClaimed: "asked to start the command", approvals.EventExecuting: "started the command",
	approvals.EventGrantUsed: "made a call", approvals.EventGrantEnded: "The run's key stopped working",
	approvals.EventSucceeded: "reported exit status 0", approvals.EventFailed: "The run failed",
	approvals.EventOutcomeUnknown: "The command's outcome is unknown",
}

// inRun rewords an event of a run, or of a call that a run covers.
func (entry timelineEntry) inRun(t approvals.Ticket, e approvals.Event) timelineEntry {
	if g := e.Data.Grant; e.Type == approvals.EventApproved && g != nil && g.Run != nil {
		entry.Text = "Covered by the run " + describe.Spelled(g.Run.Name)
	}
	if covered := t.UsesGrant() && t.Grant.Run != nil; covered && e.Type == approvals.EventGrantEnded {
		entry.Text = "Its run has ended"
	}
	text, ok := runEvents[e.Type]
	if t.Plan.Run == nil || !ok || entry.Who == "" && e.Type == approvals.EventCancelled {
		return entry
	}
	entry.Text = text
	if e.Type == approvals.EventClaimed || e.Type == approvals.EventExecuting || e.Type == approvals.EventSucceeded {
		entry = entry.by(e.Actor)
	}
	if end := e.Data.GrantEnd; end != nil && end.By == "" {
		entry.Quote = describe.Spelled(end.Reason)
	}
	return entry
}
