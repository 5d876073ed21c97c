package ticketlist

import (
	"cmp"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/facts"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// Row is a ticket in the list and in its CSV.
type Row struct {
	approvals.Ticket
	Facts approvals.Facts
	// Finding is that of [approvals.Ticket.NewestFinding].
	Finding *approvals.Finding
	Effect  story.Effect
	Title   string
	// Requester names the person on whose behalf the call is made.
	Requester string
	// Requesters names those of Facts.
	Requesters string
	// Approved and Denied name those who decided so.
	Approved, Denied string
	Through          story.Through
	// Asked is true if people were asked. Waited is then the time from the submit to the decision, the end or now.
	Asked  bool
	Waited time.Duration
}

// NewRow returns the row of a ticket. config names its people. setBack is when the database was last restored, or zero.
func NewRow(t approvals.Ticket, config *policy.Config, now, setBack time.Time) Row {
	row := Row{
		Ticket: t, Facts: facts.Of(t, config.Directory(), setBack), Finding: t.NewestFinding(), Title: t.ShownSummary().Title,
		Requester: story.NameOn(t, config.Directory(), t.OnBehalfOf), Asked: len(t.Plan.Stages) > 0 && !t.UsesGrant(), Effect: story.EffectOf(t, setBack),
	}
	var requesters, approved, denied []string
	for _, person := range row.Facts.Requesters {
		requesters = append(requesters, story.NameOn(t, config.Directory(), person))
	}
	for _, d := range t.Approvals() {
		approved = appendNew(approved, decider(d, config))
	}
	for _, d := range t.Decisions {
		if d.Verdict == approvals.Deny {
			denied = appendNew(denied, decider(d, config))
		}
	}
	row.Requesters, row.Approved, row.Denied = plural.People(requesters), plural.People(approved), plural.People(denied)
	row.Through = story.ThroughOf(t)
	if row.Asked {
		row.Waited = max(cmp.Or(t.ApprovedAt, t.FinishedAt, now).Sub(t.CreatedAt), 0)
	}
	return row
}

// appendNew adds a name once, although its person can decide in several stages or rounds.
func appendNew(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// decider names the person of a decision, and the person for whom a delegate stood in.
func decider(d approvals.Decision, config *policy.Config) string {
	shown := func(stored string) string {
		return config.DisplayName(story.NameAt(config.Directory(), stored, d.At))
	}
	if d.For == "" {
		return shown(d.Person)
	}
	return shown(d.Person) + " for " + shown(d.For)
}
