package auditlog

import (
	"maps"

	"countersign/approvals"
	"countersign/approvals/story"
)

// reportEvents selects the events of the ticket m that have set its report by the time of the event l. It is null until the
// ticket has ended.
const reportEvents = `CASE WHEN m.plan ? 'response_report' AND m.finished_at <= l.at THEN (
	SELECT jsonb_agg(jsonb_build_object('type', x.type, 'state', x.state, 'report', x.data->'report') ORDER BY x.seq) FROM ticket_events x
	WHERE x.ticket_id = m.id AND x.at BETWEEN m.finished_at AND l.at AND (l.state = '' OR x.seq <= l.seq)
		AND x.type IN ('ticket.succeeded', 'ticket.failed', 'ticket.outcome_unknown', 'ticket.resolved', 'ticket.reported')) END`

// reportSource has what a ticket's report was made of at the time of one event.
type reportSource struct {
	plan   approvals.Plan
	events []struct {
		Type   approvals.EventType
		State  approvals.State
		Report map[string]any
	}
}

// values returns the report, or nil if the rule has none.
func (r reportSource) values() map[string]any {
	t := approvals.Ticket{Plan: r.plan}
	for _, e := range r.events {
		if e.Type != approvals.EventReported || t.Reported == nil { // only a finding adds to earlier values
			t.Reported = make(map[string]any)
		}
		t.State = e.State
		maps.Copy(t.Reported, e.Report)
	}
	return story.ReportOf(t)
}
