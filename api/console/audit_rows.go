package console

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/absence"
	"countersign/approvals/story"
	"countersign/db/auditlog"
	"countersign/db/tickets"
	"countersign/internal/call/describe"
)

// auditRows puts events into words. A ticket's events read as they do on its own page.
func (v *visit) auditRows(events []auditlog.AuditEvent) ([]auditRow, error) {
	places, err := v.store.LogPlaces(v.ctx(), events)
	if err != nil {
		return nil, err
	}
	ids := make([]string, 0, len(events))
	for _, e := range events {
		ids = append(ids, strings.TrimPrefix(e.Stream, tickets.TicketStream("")))
	}
	tickets, err := v.store.Outlines(v.ctx(), ids)
	if err != nil {
		return nil, err
	}
	rows := make([]auditRow, 0, len(events))
	for i, e := range events {
		row := auditRow{AuditEvent: e, Entry: serviceEntry(e), Hash: hex.EncodeToString(e.Hash), Place: places[i]}
		var t approvals.Ticket
		if at := slices.IndexFunc(tickets, func(t approvals.Ticket) bool { return t.ID == ids[i] }); at >= 0 {
			t = tickets[at]
			row.Ticket = new(v.item(t))
		}
		event := approvals.Event{TicketID: e.Stream, Seq: e.Seq, Type: approvals.EventType(e.Type), State: e.State, Actor: e.Actor, At: e.At}
		if e.OfTicket() && json.Unmarshal(e.Data, &event.Data) == nil {
			row.Entry = v.entry(t, event)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// serviceEntry puts an event into words that is not a step of a ticket.
func serviceEntry(e auditlog.AuditEvent) timelineEntry {
	var facts struct {
		Reason, Error string
		Outcome       approvals.State
	}
	_ = json.Unmarshal(e.Data, &facts) // an event of another shape has no quote
	entry := timelineEntry{
		Who: cmp.Or(e.Actor.Name, "Someone"), Via: e.Actor.Via, Text: cmp.Or(serviceEvents[e.Type], "recorded "+e.Type),
		Quote: describe.Spelled(cmp.Or(absence.Describe(e.Type, e.Data), facts.Reason, facts.Error)),
	}
	if e.Actor.Kind == approvals.ActorWorker || e.Actor.Kind == approvals.ActorTimer {
		entry.Who = "Countersign"
	}
	if strings.HasPrefix(e.Type, "call.") && facts.Outcome != "" {
		entry.Text += ", and " + story.Found(approvals.Finding{Outcome: facts.Outcome})
	}
	return entry
}

// serviceEvents says what the actor of a service event did.
var serviceEvents = map[string]string{ //nolint:gosec // no secret
	"absence.ended":                   "ended an absence",
	"absence.entered":                 "entered an absence",
	"access.recorded":                 "recorded reads that need no ticket",
	"audit.acknowledged":              "acknowledged a gap in the audit log",
	"audit.continued":                 "continued the audit log",
	"audit.export_completed":          "completed an export of the audit log",
	"audit.exported":                  "exported the audit log",
	"audit.heartbeat":                 "confirmed that the audit log is running",
	"audit.key_replaced":              "replaced a signing key",
	"audit.retained":                  "deleted records past their retention",
	"call.checked":                    "checked the upstream",
	"call.corrected":                  "corrected the outcome",
	"calls.halted":                    "halted all calls",
	"calls.resumed":                   "resumed all calls",
	"config.loaded":                   "loaded the configuration",
	"config.refused":                  "refused a new configuration",
	"config.reloaded":                 "loaded a new configuration",
	"config.retained":                 "deleted old versions of the configuration",
	"config.unloaded":                 "stopped using the configuration",
	"doctor.run":                      "ran countersign doctor",
	"encryption.finished":             "finished encrypting with the new key",
	"encryption.keyset_refused":       "refused a new keyset",
	"encryption.keyset_taken":         "loaded a keyset",
	"endpoint.dead_letter":            "gave up a callback",
	"endpoint.disabled":               "switched a receiver off",
	"endpoint.enabled":                "switched a receiver on",
	"endpoint.recovered":              "reached a receiver again",
	"endpoint.recovery_requested":     "asked to send a receiver's missed callbacks again",
	"endpoint.redelivered":            "sent a receiver's callbacks again",
	"endpoint.tested":                 "sent a test callback",
	"endpoint.tripped":                "paused the callbacks to a failing receiver",
	"endpoint.verification_failed":    "could not verify a receiver",
	"endpoint.verification_requested": "asked to verify a receiver",
	"endpoint.verified":               "verified a receiver",
	"group.changed":                   "recorded the members of a group",
	"key.astray":                      "used a key from a network that is not allowed",
	"keys.changed":                    "recorded the API keys in force",
	"login.link_issued":               "got a link to log in",
	"login.refused":                   "was refused a login",
	"passkey.confirmed":               "confirmed a passkey",
	"passkey.registered":              "added a passkey",
	"passkey.revoked":                 "revoked a passkey",
	"person.named":                    "recorded a person's name",
	"body.read":                       "read a sensitive body",
	"preview.read":                    "read a sensitive preview",
	"process.started":                 "started a process",
	"process.stopped":                 "stopped a process",
	"register.changed":                "recorded a change of names or accounts",
	"request.duplicate_refused":       "was refused a duplicate call",
	"request.forged":                  "was refused a form that the console had not sent",
	"request.joined":                  "repeated a request, and got its ticket",
	"result.read":                     "read a sensitive response",
	"session.ended":                   "ended a session",
	"session.opened":                  "opened a session",
	"slack.link_claimed":              "claimed a Slack account",
	"slack.link_refused":              "was refused a link to a Slack account",
	"slack.linked":                    "linked a Slack account",
	"slack.unlinked":                  "unlinked a Slack account",
	"tickets.exported":                "exported a list of tickets",
}
