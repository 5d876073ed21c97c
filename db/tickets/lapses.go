package tickets

import (
	"maps"
	"time"

	"countersign/approvals"
	"countersign/db/pg"
)

// lapses is the column tickets.lapses. It maps the position of each lapsed approval among the ticket's decisions, from
// 1, to its [approvals.Decision.LapsedAt]. The ticket holds these times because a row of decisions never changes.
type lapses map[int]time.Time

func lapsesOf(t approvals.Ticket) lapses {
	out := lapses{}
	for i, d := range t.Decisions {
		if d.Lapsed() {
			out[i+1] = d.LapsedAt
		}
	}
	return out
}

// changedLapses returns the new lapses, or nil if they are unchanged.
func changedLapses(before, after approvals.Ticket) *string {
	now := lapsesOf(after)
	if maps.EqualFunc(lapsesOf(before), now, time.Time.Equal) {
		return nil
	}
	return pg.OptionalJSON(&now)
}
