package story

import (
	"maps"

	"countersign/approvals"
)

// ReportOf returns every value of a ticket's report, or nil if its rule has none. A value from the response is nil until the
// ticket has ended. audit.records has the twin of this function.
func ReportOf(t approvals.Ticket) map[string]any {
	if len(t.Plan.ResponseReport) == 0 {
		return t.Plan.Report
	}
	all := make(map[string]any)
	maps.Copy(all, t.Plan.Report)
	for name := range t.Plan.ResponseReport {
		all[name] = nil
		if t.Done() {
			all[name] = t.Reported[name]
		}
	}
	return all
}
