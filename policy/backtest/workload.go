package backtest

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/policy/trial"
)

// Workload estimates how many approvals the candidate would ask of one person, over all calls. Who would have been
// available is unknown, so it gives bounds and an even share.
type Workload struct {
	Person string `json:"person"`
	// AtLeast counts the approvals that only this person could give, even after every escalation.
	AtLeast int `json:"at_least"`
	// AtMost counts the approvals this person could give when a stage opens. Escalations are not counted.
	AtMost int `json:"at_most"`
	// Share is their part if each set's approvals were spread evenly over its members.
	Share float64 `json:"even_share"`
	// Gave counts the approvals they really gave to these calls.
	Gave int `json:"gave"`
}

// demand is the workload that one call causes.
type demand struct {
	// problem says why the call could never be approved, or is "".
	problem string
	people  map[string]Workload
	// narrowest is the size of the smallest approver set.
	narrowest int
}

// demandKey holds everything that a demand depends on. A rule requires the same of all its calls.
type demandKey struct{ rule, caller, onBehalfOf, away string }

// maxDemands bounds the cache of demands.
const maxDemands = 10_000

func (b *Comparison) demand(r Recorded, plan approvals.Plan) demand {
	if plan.Action != approvals.ActionApprove {
		return demand{}
	}
	key := demandKey{plan.Rule, r.Caller, r.OnBehalfOf, b.candidate.awayAt(r.CreatedAt)}
	if known, ok := b.demands[key]; ok {
		return known
	}
	if len(b.demands) >= maxDemands {
		clear(b.demands)
	}
	d := b.candidate.demandOf(bareSubmission(r), plan, r.CreatedAt)
	b.demands[key] = d
	return d
}

func (c *Policy) awayAt(now time.Time) string {
	var out []string
	for person, absence := range c.Directory.Away {
		if !now.Before(absence.From) && now.Before(absence.Until) {
			out = append(out, person)
		}
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

func (c *Policy) demandOf(s approvals.Submission, plan approvals.Plan, now time.Time) demand {
	dir := c.Directory
	x, err := trial.Open(dir, s, plan, now)
	if err != nil {
		return demand{problem: trial.Message(err)}
	}
	d := demand{people: make(map[string]Workload), narrowest: math.MaxInt}
	for stage := range x.Ticket.Plan.Stages {
		d.addStage(x.Ticket, stage, dir.At(now))
	}
	if d.narrowest > demandIn(plan).Approvals {
		return d // every set has enough people even without any one of them
	}
	for person, load := range d.people {
		load.AtLeast = c.leastOf(person, s, plan, now)
		d.people[person] = load
	}
	return d
}

// addStage counts the people who can approve a stage when it opens.
func (d *demand) addStage(t approvals.Ticket, stage int, dir approvals.Directory) {
	t.Stage = stage
	able := slices.DeleteFunc(t.Eligible(dir), func(e approvals.Eligibility) bool { return !e.Can })
	for _, set := range t.RecordedTally(stage).Sets {
		var members []string
		for _, e := range able {
			if slices.ContainsFunc(e.Sets, func(name string) bool { return slices.Contains(set.From, name) }) {
				members = append(members, e.Person)
			}
		}
		d.narrowest = min(d.narrowest, len(members))
		for _, person := range members {
			load := d.people[person]
			load.Share += min(1, float64(set.Approvals)/float64(len(members)))
			d.people[person] = load
		}
	}
	for _, e := range able {
		load := d.people[e.Person]
		if load.AtMost++; t.Plan.Distinct == approvals.DistinctTicket {
			load.AtMost = 1
		}
		d.people[e.Person] = load
	}
}

// leastOf counts the approvals that only this person can give.
func (c *Policy) leastOf(person string, s approvals.Submission, plan approvals.Plan, now time.Time) int {
	dir := without(c.Directory, person)
	if plan.Distinct == approvals.DistinctTicket {
		if _, err := trial.Open(dir, s, plan, now); err != nil {
			return 1
		}
		return 0
	}
	n := 0
	for _, stage := range plan.Stages {
		alone := plan
		alone.Stages = []approvals.Stage{stage}
		if _, err := trial.Open(dir, s, alone, now); err != nil {
			n++
		}
	}
	return n
}

// load adds one call's workload to the totals.
func (b *Comparison) load(r Recorded, d demand) {
	for person, one := range d.people {
		sum := b.loadOf(person)
		sum.AtLeast, sum.AtMost, sum.Share = sum.AtLeast+one.AtLeast, sum.AtMost+one.AtMost, sum.Share+one.Share
	}
	for _, one := range r.Decisions {
		if one.Verdict != approvals.Deny {
			b.loadOf(one.Person).Gave++
		}
	}
}

func (b *Comparison) loadOf(person string) *Workload {
	sum := b.loads[person]
	if sum == nil {
		sum = &Workload{Person: person}
		b.loads[person] = sum
	}
	return sum
}

// without returns a copy of a directory without one person.
func without(dir approvals.Directory, person string) approvals.Directory {
	dir.People = maps.Clone(dir.People)
	delete(dir.People, person)
	return dir
}
