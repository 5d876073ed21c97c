package audit

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/story"
)

// TypeChecked is the type of the service event that records an operator's finding about a call that ended in doubt. Its
// stream is "ticket/" and the ticket's id.
const TypeChecked = "call.checked"

// TypeCorrected is like [TypeChecked], for a call that was not in doubt or has a finding already.
const TypeCorrected = "call.corrected"

// Checked is the data of a [TypeChecked] or [TypeCorrected] event; see [approvals.Finding].
type Checked struct {
	TicketID string          `json:"ticket_id"`
	Outcome  approvals.State `json:"outcome"`
	Reason   string          `json:"reason"`
}

// callViewRow returns the ticket's row in audit.calls, without the finding of a service event.
func callViewRow(t approvals.Ticket, events []approvals.Event) viewRow {
	send := story.RecordedSend(t)
	r := viewRow{
		"query": t.Call.Query, "state": t.State, "send_state": send, "may_have_been_made": nil, "finding": nil, "reason": nil,
		"requesters": t.Requesters(), "approvers": t.Approvers(), "report": t.Plan.Report,
		"created_at": BundleTime(t.CreatedAt), "approved_at": timeOrNull(t.ApprovedAt), "sent_at": timeOrNull(story.SentAt(t)), "finished_at": timeOrNull(t.FinishedAt),
		"slack_channel": nil, "slack_message": nil, "own_break_glass": slices.ContainsFunc(t.Approvals(), t.OwnBypass),
	}
	r.setCall(t)
	if mayRevealHidden(t.Call.Query, t.Plan.Redact) {
		r["query"] = nil
	}
	if send == approvals.SendStateNotSent && !t.Done() { // a restore casts doubt on it without an event
		r["send_state"] = nil
	}
	if end := story.EndOf(t); end != nil {
		stored := cmp.Or(t.Problem, &approvals.Problem{})
		r["may_have_been_made"], r["reason"] = story.RecordedDoubt(t), orNull(cmp.Or(end.Reason, stored.Detail))
	}
	if firstOf(events, approvals.EventResolved).Type != "" {
		r["finding"] = t.State
	}
	if card := firstOf(events, approvals.EventNotified).Data.Card; card != nil {
		r["slack_channel"], r["slack_message"] = orNull(card.Channel), orNull(card.TS)
	}
	return r
}

// findings checks the column finding of audit.calls, for the tickets that can have one. A bundle has the service events
// after all tickets, so the rows are compared at the end.
type findings map[string]*finding

// finding has a ticket's column, and what the first event says. It is a [matcher] that keeps the column.
type finding struct {
	shown  json.RawMessage
	signed any
}

func (f *finding) matches(got json.RawMessage) bool {
	f.shown = got
	return true
}

// add applies a service event.
func (all findings) add(x *parsedEvent, faulty bool) {
	id, ofTicket := strings.CutPrefix(x.row.Stream, "ticket/")
	f := all[id]
	if !ofTicket || f == nil || f.signed != nil || x.row.Type != TypeChecked {
		return
	}
	var data Checked
	if faulty || json.Unmarshal(x.record.Data, &data) != nil {
		delete(all, id) // the event has been reported
		return
	}
	f.signed = data.Outcome
}

// check reports the rows that differ from the events. A selection may lack the event of a finding.
func (all findings) check(r *viewReader, selection bool) {
	for _, id := range slices.Sorted(maps.Keys(all)) {
		f := all[id]
		unchecked := f.shown == nil || selection && f.signed == nil
		if !unchecked && !equalJSON(f.signed, f.shown) {
			r.report(rowKey{name: id}, viewRow{"finding": f.signed}.describe(map[string]json.RawMessage{"finding": f.shown}, []string{"finding"}))
		}
	}
}
