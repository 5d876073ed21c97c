package ticketlist

import (
	"cmp"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/policy"
)

// Row is a ticket in the list and in its CSV.
type Row struct {
	approvals.Ticket
	Title string
	// Requester names the person on whose behalf the call is made.
	Requester string
	// Approved and Denied name those who decided so. Through is "standing approval" or "run" if one approved the call.
	Approved, Denied, Through string
	// BrokeGlass is true if someone approved in place of the rule's approvers.
	BrokeGlass bool
	// Asked is true if people were asked. Waited is then the time from the submit to the decision, the end or now.
	Asked  bool
	Waited time.Duration
}

// NewRow returns the row of a ticket. config names its people.
func NewRow(t approvals.Ticket, config *policy.Config, now time.Time) Row {
	row := Row{Ticket: t, Title: t.ShownSummary().Title, Asked: len(t.Plan.Stages) > 0 && !t.UsesGrant()}
	row.Requester = config.DisplayName(t.OnBehalfOf)
	if t.Plan.Run != nil {
		row.Title = "Run " + t.Plan.Run.Name
	}
	var approved, denied []string
	for _, d := range Decisions(t) {
		to := &approved
		if d.Verdict == approvals.Deny {
			to = &denied
		}
		if !d.Lapsed() {
			*to = append(*to, decider(d, config))
			row.BrokeGlass = row.BrokeGlass || d.Verdict == approvals.GlassBroken
		}
	}
	row.Approved, row.Denied = strings.Join(approved, ", "), strings.Join(denied, ", ")
	switch {
	case row.Asked:
		row.Waited = max(cmp.Or(t.ApprovedAt, t.FinishedAt, now).Sub(t.CreatedAt), 0)
	case t.UsesGrant() && t.Grant.Run != nil:
		row.Through = "run"
	case t.UsesGrant():
		row.Through = "standing approval"
	}
	return row
}

// decider names the person of a decision, and the person for whom a delegate stood in.
func decider(d approvals.Decision, config *policy.Config) string {
	if d.For == "" {
		return config.DisplayName(d.Person)
	}
	return config.DisplayName(d.Person) + " for " + config.DisplayName(d.For)
}
