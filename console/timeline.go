package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/account"
	"countersign/internal/call/describe"
	"countersign/internal/problemtext"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
	"countersign/internal/unreleased"
)

// maxTimeline bounds how many events of a ticket its page shows.
const maxTimeline = 400

// timelineEntry is an event in words.
type timelineEntry struct {
	Seq int64
	At  time.Time
	// Who is the actor, or "" for the service. Text is what happened, and Quote is a comment or a reason.
	Who, Text, Quote string
	// Via is the interface that the actor used.
	Via string
	// Shown is the hash of what the actor saw; see [db.Store.KeepRendering]. Only auditors and operators get it.
	Shown string
	// Tone is the CSS class: good, bad, wait, doubt, or "" for a minor event.
	Tone string
	// Routine is true for a step of the machine, which the page shows only on request.
	Routine bool
}

// shownElsewhere are the events that a timeline leaves out. It gets findings from their own events, and the page lists
// the attempts of callbacks.
var shownElsewhere = []approvals.EventType{
	approvals.EventChecked, approvals.EventCallbackDelivered, approvals.EventCallbackFailed, approvals.EventCallbackExhausted,
}

// isRoutine reports whether an event only follows from another one, or changes nothing for a reader.
func isRoutine(t approvals.Ticket, e approvals.Event) bool {
	switch e.Type { //nolint:exhaustive // the others are news
	case approvals.EventNotified, approvals.EventPreviewed, approvals.EventViewed, approvals.EventStageCompleted,
		approvals.EventReminded, approvals.EventClaimed, approvals.EventReleased:
		return true
	case approvals.EventExecuting:
		return e.Data.Reason == "" && t.Plan.Run == nil
	case approvals.EventClaimReleased:
		return e.Data.Result == nil && e.Data.Problem == nil
	case approvals.EventApproved, approvals.EventDenied: // the decision before it says so
		return e.Actor.Kind == approvals.ActorPerson
	}
	return false
}

// timeline returns a ticket's events, the latest first.
func (v *visit) timeline(t approvals.Ticket, story account.Account) ([]timelineEntry, error) {
	events, err := v.c.Store.Events(v.ctx(), db.Ref{ID: t.ID}, max(t.Version-maxTimeline, 0), maxTimeline)
	if err != nil {
		return nil, err
	}
	out := make([]timelineEntry, 0, len(events))
	for i, e := range events {
		if i > 0 && e.Type == approvals.EventNotified && events[i-1].Type == e.Type {
			continue // another copy of the same card
		}
		if slices.Contains(shownElsewhere, e.Type) {
			continue
		}
		m := v.entry(t, e)
		if e.Type == approvals.EventExpired && story.End != nil {
			m.Quote = describe.Spelled(v.dir().WithNames(story.End.Problem.Detail))
		}
		if !v.may(auditor) {
			m.Shown = ""
		}
		out = append(out, m)
	}
	findings, err := unreleased.Of(v.c.Store).Findings(v.ctx(), t, maxTimeline)
	if err != nil {
		return nil, err
	}
	for _, f := range findings {
		out = append(out, timelineEntry{At: f.At, Who: describe.Spelled(f.By.Name), Via: f.By.Via, Text: account.Found(f), Quote: describe.Spelled(f.Reason)})
	}
	if len(findings) > 0 {
		slices.SortStableFunc(out, func(a, b timelineEntry) int { return a.At.Compare(b.At) })
	}
	slices.Reverse(out)
	return out, nil
}

// entry puts an event of a ticket into words.
func (v *visit) entry(t approvals.Ticket, e approvals.Event) timelineEntry {
	m := entryOf(e.Shown().Named(v.dir()), len(t.Plan.Stages)).inRun(t, e)
	if e.Type == approvals.EventCancelled && e.Actor.Kind == approvals.ActorPerson && t.StopsIt(e.Actor.Name) {
		m.Text = "stopped the call"
	}
	m.Routine = isRoutine(t, e.Shown())
	return m
}

// entryOf puts an event into words. stages is the number of stages that its ticket has.
func entryOf(e approvals.Event, stages int) timelineEntry {
	m := timelineEntry{Seq: e.Seq, At: e.At, Via: e.Actor.Via}
	if e.Actor.Kind == approvals.ActorPerson || e.Actor.Kind == approvals.ActorCaller || e.Actor.Kind == approvals.ActorStranger {
		m.Who = describe.Spelled(e.Actor.Name)
	}
	d := e.Data
	switch e.Type {
	case approvals.EventCreated:
		m.Text = "submitted the call"
	case approvals.EventNotified:
		m.Text = "Approvers were notified in Slack"
	case approvals.EventPreviewed:
		m.Text = "The preview for the approvers was recorded"
	case approvals.EventViewed:
		m.Text = "viewed the call"
		if d.Viewing != nil {
			m.Shown = d.Viewing.Rendered
		}
	case approvals.EventDecided:
		m.decided(d, stages)
	case approvals.EventGlassBroken:
		m.Text, m.Tone = "broke the glass: approved alone, bypassing the other approvers", "bad"
		if d.Reason != "" { // only a requester's bypass has one
			m.Text = "broke the glass on their own call: approved alone, bypassing the approvers"
		}
		m.comment(d)
	case approvals.EventStageCompleted:
		m.Text = fmt.Sprintf("Stage %d is complete", stageNumber(d))
	case approvals.EventApproved:
		m.Text, m.Tone = "The call was approved", "good"
		if stages == 0 {
			m.Text = "Allowed by its rule, without approval"
		}
		if d.Grant != nil && d.Grant.ID != e.TicketID {
			m.Text = "Approved by the standing approval of " + spelledNames(d.Grant.Approvers())
		}
	case approvals.EventGrantUsed:
		m.Text = "used the standing approval"
		if d.GrantUse != nil {
			m.Text += fmt.Sprintf(" (call %d)", d.GrantUse.Number)
		}
	case approvals.EventGrantEnded:
		m.Text = "The standing approval is over"
		if d.GrantEnd != nil {
			m.Quote = d.GrantEnd.String()
		}
	case approvals.EventDenied:
		m.Text, m.Tone = "The call was denied", "bad"
		if e.Actor.Kind != approvals.ActorPerson { // a person's reason is shown with their decision
			m.problem(d)
		}
	case approvals.EventQuestionAsked:
		m.Text, m.Tone = "asked", "wait"
		if d.Question != nil {
			m.Quote = d.Question.Text
		}
	case approvals.EventAnswered:
		m.Text = "answered"
		if d.Question != nil {
			m.Quote = d.Question.Answer
		}
	case approvals.EventReminded:
		m.Text = fmt.Sprintf("Reminder %d was due", d.Number)
	case approvals.EventEscalated:
		how := "as well"
		if d.Tier != nil && d.Tier.Mode == approvals.ModeReplace {
			how = "instead of the earlier approvers"
		}
		m.Text, m.Tone = fmt.Sprintf("Escalated (tier %d): %s asked %s", d.Number, spelledNames(d.Asked), how), "wait"
		if len(d.Asked) == 0 {
			m.Text, m.Tone = fmt.Sprintf("Tier %d: %s", d.Number, account.ReachedNoOne), "doubt"
		}
	case approvals.EventDelegated:
		m.Text, m.Quote = "A delegate was asked", d.Reason
	case approvals.EventApprovalLapsed:
		m.Text, m.Quote, m.Tone = "An approval lapsed", d.Reason, "doubt"
	case approvals.EventApprovalRestored:
		m.Text, m.Quote = "An approval counts again", d.Reason
	case approvals.EventStalled:
		m.Text, m.Quote, m.Tone = "Not enough approvers are available", d.Reason, "doubt"
		if problemtext.IsOrphan(d.Reason) {
			m.Text = account.StallHeading(d.Reason)
		}
	case approvals.EventUnstalled:
		m.Text = describe.Capital(cmp.Or(d.Reason, "enough approvers are available again"))
	case approvals.EventExpired:
		m.Text = "The request expired"
	case approvals.EventCancelled:
		m.Text, m.Quote = "cancelled the call", d.Reason
		if e.Actor.Kind == approvals.ActorTimer {
			m.Text = "The call was cancelled"
		}
	case approvals.EventCancelRequested:
		m.Text, m.Quote = "asked to stop the call after an attempt had started", d.Reason
	case approvals.EventClaimed:
		m.Text = "The call was taken from the queue"
	case approvals.EventClaimReleased:
		m.released(d)
	case approvals.EventReleased:
		m.Text = "The scheduled time was reached"
	case approvals.EventReopened:
		m.Text, m.Quote, m.Tone = "Reopened for approval", d.Reason, "wait"
	case approvals.EventTightened:
		m.Text, m.Quote, m.Tone = "The policy became stricter: more approvals are needed", d.Reason, "wait"
	case approvals.EventExecuting:
		m.Text = "The call was checked against its approval, and sending began"
		if d.Reason != "" {
			m.Text, m.Quote, m.Tone = "The call may have been sent, but the record of it was lost", d.Reason, "doubt"
		}
	case approvals.EventSucceeded, approvals.EventFailed, approvals.EventOutcomeUnknown, approvals.EventResolved:
		m.outcome(e)
	case approvals.EventChecked:
		m.Text, m.Quote = account.Found(approvals.Finding{Outcome: d.Outcome}), d.Reason
	case approvals.EventReported:
		m.Text, m.Quote = setValues(d.Report), d.Reason
		if m.Who == "" {
			m.Text = "A late response " + m.Text
		}
	case approvals.EventRefused:
		m.Text, m.Tone = "was refused", "bad"
		if d.Refusal != nil {
			m.Text, m.Quote = "was refused ("+d.Refusal.Tried+")", d.Refusal.Message
		}
	case approvals.EventCallbackDelivered:
		m.Text = "The callback was delivered"
	case approvals.EventCallbackFailed:
		m.Text, m.Tone = "The callback failed and will be retried", "doubt"
		m.undelivered(d)
	case approvals.EventCallbackExhausted:
		m.Text, m.Tone = "The callback failed and will not be retried", "bad"
		m.undelivered(d)
	case approvals.EventShredded:
		m.Text, m.Quote = "shredded the call's data and its response", d.Reason
	case approvals.EventRedeliveryRequested:
		m.Text = "requested the callback again"
	}
	if m.Text == describe.Capital(m.Text) { // a whole sentence has its own subject
		m.Who, m.Via = "", ""
	}
	m.Quote = describe.Spelled(m.Quote)
	return m
}

// released describes the end of a claim that did not end the ticket.
func (m *timelineEntry) released(d approvals.Data) {
	switch {
	case d.Result != nil:
		m.Text, m.Tone = fmt.Sprintf("The upstream responded with %d; the call waits for another attempt", d.Result.Status), "wait"
	case d.Problem != nil:
		m.Text, m.Quote, m.Tone = "The attempt got no response; the call waits for another one", d.Problem.Detail, "doubt"
	default:
		m.Text, m.Quote = "The call went back to the queue", d.Reason
	}
}

func (m *timelineEntry) decided(d approvals.Data, stages int) {
	m.Text, m.Tone = "approved", "good"
	if d.Decision == nil {
		return
	}
	if d.Decision.Verdict == approvals.Deny {
		m.Text, m.Tone = "denied", "bad"
	}
	if stages > 1 {
		m.Text += fmt.Sprintf(" stage %d", d.Decision.Stage+1)
	}
	if d.Decision.For != "" {
		m.Text += " in place of " + d.Decision.For
	}
	if g := d.Decision.Grant; g != nil {
		m.Text += fmt.Sprintf(", and similar calls for %s (at most %d)", duration.TwoUnits(g.Duration), g.Calls)
	}
	m.comment(d)
}

func (m *timelineEntry) comment(d approvals.Data) {
	if d.Decision != nil {
		m.Quote, m.Shown = d.Decision.Comment, d.Decision.Rendered
	}
}

func (m *timelineEntry) problem(d approvals.Data) {
	if d.Problem != nil {
		m.Quote = d.Problem.Detail
	}
}

func (m *timelineEntry) undelivered(d approvals.Data) {
	switch {
	case d.Delivery == nil:
	case d.Delivery.Status > 0:
		m.Quote = fmt.Sprintf("the receiver responded with %d", d.Delivery.Status)
	default:
		m.Quote = d.Delivery.Error
	}
}

// setValues says which values a finding has set.
func setValues(report map[string]any) string {
	var values []string
	for _, name := range slices.Sorted(maps.Keys(report)) {
		values = append(values, fmt.Sprint(name, " to ", report[name]))
	}
	return "set the report's " + describe.Spelled(strings.Join(values, ", and "))
}

func (m *timelineEntry) outcome(e approvals.Event) {
	r := e.Data.Result
	switch e.Type { //nolint:exhaustive // only events that end a call get here
	case approvals.EventSucceeded:
		m.Text, m.Tone = "The call succeeded", "good"
		if r != nil && r.Status == http.StatusAccepted {
			m.Text = "The call was accepted"
		}
	case approvals.EventFailed:
		m.Text, m.Tone = "The call failed", "bad"
	case approvals.EventOutcomeUnknown:
		m.Text, m.Tone = "The outcome of the call is unknown; an operator must resolve it", "doubt"
	default:
		m.Text, m.Quote = "resolved it: "+account.Word(e.State), e.Data.Reason
		if r == nil && len(e.Data.Report) > 0 {
			m.Text += ", and " + setValues(e.Data.Report)
		}
	}
	if r != nil && r.Status > 0 {
		m.Text += fmt.Sprintf(": the upstream responded with %d in %d ms", r.Status, r.DurationMS)
	}
	if r != nil && r.Truncated {
		m.Text += ", " + describe.TruncatedMark
	}
	if m.Quote == "" {
		m.problem(e.Data)
		if r != nil { // the sentence has the status
			m.Quote = problemtext.Read(m.Quote).Beyond(r.Status)
		}
	}
}

func stageNumber(d approvals.Data) int {
	if d.Stage == nil {
		return 0
	}
	return *d.Stage + 1
}

// spelledNames joins and escapes up to 12 names.
func spelledNames(names []string) string { return describe.Spelled(plural.Names(names, 12)) }
