package invariants

import (
	"bytes"
	"errors"
	"reflect"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/reports"
)

// trail checks a ticket's events, and compares its rows with them.
func (x *checker) trail(t reports.Trail) {
	id := t.Ticket.ID
	x.leaks(id, t.Entries)
	genuine, err := audit.VerifyAnswered(id, t.Entries, x.c.Keys, x.known)
	var fault *audit.Fault
	if errors.As(err, &fault) && fault.Class != audit.ClassReplay {
		promise := Forged
		switch fault.Class { //nolint:exhaustive // the other classes mean forgery
		case audit.ClassColumns:
			promise = Edited
		case audit.ClassInvariant:
			promise = audit.Unapproved
		}
		x.found(promise, id, "event %d: %s", fault.Seq, fault.Detail)
		return // later checks would rely on false data
	}
	events := make([]approvals.Event, 0, len(t.Entries))
	for _, e := range t.Entries[:genuine] {
		events = append(events, e.Event)
	}
	for _, b := range audit.Judge(events) {
		x.found(b.Promise, id, "event %d: %s", b.Seq, b.Detail)
	}
	if fault != nil { // it cannot be replayed
		if fault.Seq > int64(genuine) {
			x.found(audit.Reopened, id, "event %d: %s", fault.Seq, fault.Detail)
		}
		return
	}
	if genuine == len(t.Entries) { // events after an invalid one cannot be replayed
		x.compareRows(t, approvals.Replay(events))
	}
	if why := t.Ticket.CountedTwice(); why != "" {
		x.report.Warnings = append(x.report.Warnings, Finding{Ticket: id, Detail: why})
	}
	x.contents(t)
}

// compareRows compares a ticket's rows with the replay of its events.
func (x *checker) compareRows(t reports.Trail, replayed approvals.Ticket) {
	rows := t.Ticket.Folded()
	switch last := t.Entries[len(t.Entries)-1]; {
	case rows.Version != replayed.Version || t.Ticket.Head != last.Hash:
		x.found(Edited, t.Ticket.ID, "its row says that it has had %d events and there are %d, or it names a different last event", rows.Version, replayed.Version)
	case rows.State != replayed.State:
		x.found(Edited, t.Ticket.ID, "its row says that it is %s, but its events say %s", rows.State, replayed.State)
	case !reflect.DeepEqual(rows, replayed):
		x.found(Edited, t.Ticket.ID, "its row differs from the replay of its events in: %s", difference(rows, replayed))
	}
}

// difference names the first field in which two tickets differ.
func difference(a, b approvals.Ticket) string {
	va, vb := reflect.ValueOf(a), reflect.ValueOf(b)
	for i := range va.NumField() {
		if !reflect.DeepEqual(va.Field(i).Interface(), vb.Field(i).Interface()) {
			return va.Type().Field(i).Name
		}
	}
	return "nothing"
}

// contents checks that the stored call is the one that was approved. It skips a shredded call, which cannot be sent.
func (x *checker) contents(t reports.Trail) {
	switch {
	case t.Sealed != nil:
		x.found(audit.Altered, t.Ticket.ID, "its stored call cannot be decrypted")
	case !t.Ticket.Call.Key.IsZero() && audit.ContentsOf(t.Ticket) == audit.ContentsReplaced:
		x.found(audit.Altered, t.Ticket.ID, "its stored call is not the one that the approvers decided on")
	}
}

// leaks reports secrets in the signed bytes of events, which include all their columns.
func (x *checker) leaks(id string, entries []audit.Entry) {
	for _, e := range entries {
		if x.containsSecret(e.Canon) {
			x.found(Leaked, id, "event %d contains a configured secret", e.Event.Seq)
		}
	}
}

// containsSecret reports whether text contains a configured secret. Findings never say which.
func (x *checker) containsSecret(text []byte) bool {
	for _, s := range x.c.Secrets {
		if len(s) >= 8 && bytes.Contains(text, []byte(s)) {
			return true
		}
	}
	return false
}
