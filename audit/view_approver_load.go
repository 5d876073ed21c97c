package audit

import (
	"math"
	"slices"
	"time"

	"countersign/approvals"
)

// loadWindow is how far back audit.approver_load counts decisions.
const loadWindow = 30 * 24 * time.Hour

// approverLoads accumulates audit.approver_load over all tickets, by person.
type approverLoads map[string]*approverLoad

type approverLoad struct {
	open     int
	verdicts map[approvals.Verdict]int
	waits    []int64 // microseconds from the start of the stage to each decision
	last     time.Time
}

func (l approverLoads) of(person string) *approverLoad {
	if l[person] == nil {
		l[person] = &approverLoad{verdicts: make(map[approvals.Verdict]int)}
	}
	return l[person]
}

// add counts one ticket. now is the time of the export.
func (l approverLoads) add(t approvals.Ticket, decisions []timedDecision, now time.Time) {
	counted := make(map[string]bool)
	for _, d := range decisions {
		counted[d.Person] = true
		if !d.At.After(now.Add(-loadWindow)) {
			continue
		}
		load := l.of(d.Person)
		load.verdicts[d.Verdict]++
		load.waits = append(load.waits, d.At.UnixMicro()-d.asked.UnixMicro())
		if d.At.After(load.last) {
			load.last = d.At
		}
	}
	if !t.State.Open() {
		return
	}
	for _, people := range t.Plan.Roster {
		for _, person := range people {
			if !counted[person] {
				counted[person] = true
				l.of(person).open++
			}
		}
	}
}

// viewRow returns the person's row in audit.approver_load.
func (l *approverLoad) viewRow(person string) viewRow {
	r := viewRow{
		"person": person, "open": l.open, "decisions": len(l.waits), "approvals": l.verdicts[approvals.Approve],
		"denials": l.verdicts[approvals.Deny], "glass_broken": l.verdicts[approvals.GlassBroken],
		"median": nil, "fastest": nil, "last_at": timeOrNull(l.last),
	}
	if n := len(l.waits); n > 0 {
		slices.Sort(l.waits)
		low, high := l.waits[(n-1)/2], l.waits[n/2]
		r["median"] = low + int64(math.RoundToEven(float64(high-low)/2)) // as percentile_cont rounds
		r["fastest"] = l.waits[0]
	}
	return r
}
