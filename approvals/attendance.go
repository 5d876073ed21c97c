package approvals

import (
	"maps"
	"slices"
	"time"
)

// Attendance says whom of the people that a ticket waits for a message may disturb, by the hours of their groups. The zero
// Attendance leaves no one out.
type Attendance struct {
	// Untold have not been at work since the stage began, and those who have could complete their sets. They are not asked
	// yet. People whom an escalation names are never among them.
	Untold map[string]bool
	// Resting are outside their hours now, and those at work could complete their sets.
	Resting map[string]bool
	// Unreminded are the Resting, and the members of the sets in which no one is at work.
	Unreminded map[string]bool
	// Arrived has the people at work whose hours began after the stage did, with the first time that they did.
	Arrived map[string]time.Time
	// Unattended means that too few people are at work before the deadline to complete the stage.
	Unattended bool
}

// Attendance returns the attendance of an open ticket. dir must come from [Directory.At].
func (t Ticket) Attendance(dir Directory) (a Attendance) {
	if len(dir.Hours) == 0 || dir.now.IsZero() || !t.State.Open() || t.Stage >= len(t.Plan.Stages) || !dir.now.Before(t.ExpiresAt) {
		return a
	}
	sets := t.setsOf(t.Stage)
	if !slices.ContainsFunc(sets, func(s ApproverSet) bool {
		return slices.ContainsFunc(s.From, func(name string) bool { return dir.Hours[name] != nil })
	}) {
		return a
	}
	r := t.roll(dir)
	first, next := r.firstAtWork(earlier(t.StageSince, dir.now)), r.firstAtWork(dir.now)
	hasWorked, works := r.by(first, dir.now), r.by(next, dir.now)
	a.Untold, a.Resting = r.spare(hasWorked, r.short(hasWorked)), r.spare(works, r.short(works))
	for person := range t.restrict(dir).voters(t.escalatedTo(), nil, nil) {
		delete(a.Untold, person)
	}
	staffed := r.short(works)
	for i := range staffed {
		staffed[i] = staffed[i] && slices.ContainsFunc(r.waiting[i], func(person string) bool { return works[person] })
	}
	a.Unreminded, a.Arrived = r.spare(works, staffed), make(map[string]time.Time)
	for person := range works {
		if first[person].After(t.StageSince) {
			a.Arrived[person] = first[person]
		}
	}
	inTime := r.by(next, t.ExpiresAt)
	a.Unattended = slices.Contains(r.short(inTime), true) && !slices.Contains(r.short(r.everyone), true) && !t.escalatesToWork(dir)
	return a
}

// escalatedTo lists the names in the tiers that have fired in the current stage.
func (t Ticket) escalatedTo() (names []string) {
	tiers := t.Plan.Stages[t.Stage].Escalate
	for _, tier := range tiers[:min(t.tiersOf(t.Stage), len(tiers))] {
		names = append(names, tier.names()...)
	}
	return names
}

// escalatesToWork reports whether the next escalation asks a person or a group that is at work before the deadline.
func (t Ticket) escalatesToWork(dir Directory) bool {
	due, planned := t.escalateDue()
	if !planned || !due.Before(t.ExpiresAt) {
		return false
	}
	return slices.ContainsFunc(t.Plan.Stages[t.Stage].Escalate[t.tiersOf(t.Stage)].names(), func(name string) bool {
		return dir.Hours[name] == nil || len(dir.Hours[name].Between(due, t.ExpiresAt)) > 0
	})
}

// roll has the people whom the current stage of a ticket waits for.
type roll struct {
	t        Ticket
	dir      Directory
	everyone map[string]bool
	// byName has them by the names through which they are asked, and waiting by set. A delegate has the absent person's names.
	byName  map[string][]string
	waiting [][]string
	tally   Tally
}

func (t Ticket) roll(dir Directory) roll {
	r := roll{t: t, dir: dir, everyone: make(map[string]bool), byName: make(map[string][]string), tally: t.Tally(t.Stage, dir)}
	for _, person := range t.WaitingFor(dir) {
		r.everyone[person] = true
	}
	for _, set := range r.tally.Sets {
		var people []string
		for _, name := range set.From {
			r.byName[name] = slices.DeleteFunc(slices.Collect(t.restrict(dir).voters([]string{name}, nil, nil)), func(person string) bool { return !r.everyone[person] })
			people = append(people, r.byName[name]...)
		}
		r.waiting = append(r.waiting, people)
	}
	return r
}

// firstAtWork returns when each person is first at work, from a time until the deadline. It leaves out those who never are.
func (r roll) firstAtWork(from time.Time) map[string]time.Time {
	out := make(map[string]time.Time)
	for name, people := range r.byName {
		at := from
		if hours := r.dir.Hours[name]; hours != nil {
			periods := hours.Between(from, r.t.ExpiresAt)
			if len(periods) == 0 {
				continue
			}
			at = later(from, periods[0].From)
		}
		for _, person := range people {
			if known, ok := out[person]; !ok || at.Before(known) {
				out[person] = at
			}
		}
	}
	return out
}

// by returns the people whose time is not after a moment.
func (roll) by(times map[string]time.Time, moment time.Time) map[string]bool {
	out := make(map[string]bool)
	for person, at := range times {
		if !at.After(moment) {
			out[person] = true
		}
	}
	return out
}

// short reports, by set, whether it stays incomplete if only some people approve.
func (r roll) short(some map[string]bool) (out []bool) {
	a := &assignment{}
	a.add(r.t.setsOf(r.t.Stage), r.t.Decisions, r.t.restrict(r.dir))
	counted := make(map[string]bool)
	for i, set := range r.tally.Sets {
		for _, person := range set.By {
			counted[person], a.fits[i][person] = true, true
		}
	}
	for i, people := range r.waiting {
		maps.DeleteFunc(a.fits[i], func(person string, _ bool) bool { return !counted[person] })
		for _, person := range people {
			if some[person] && len(a.fits[i]) < 2*r.tally.Needed { // more could not help
				a.fits[i][person] = true
			}
		}
	}
	a.fill()
	for i, room := range a.room {
		out = append(out, len(a.taken[i]) < room)
	}
	return out
}

// spare returns the people who are neither present, nor in a set that needs them.
func (r roll) spare(present map[string]bool, needs []bool) map[string]bool {
	out := maps.Clone(r.everyone)
	maps.DeleteFunc(out, func(person string, _ bool) bool { return present[person] })
	for i, people := range r.waiting {
		for _, person := range people {
			if needs[i] {
				delete(out, person)
			}
		}
	}
	return out
}

// NeededAfter lists the approvers who were spared for their hours, until a decision left too few of the others.
func (t Ticket) NeededAfter(d Decision, dir Directory) []string {
	before := t
	before.Decisions = slices.DeleteFunc(slices.Clone(t.Decisions), func(x Decision) bool { return x.Stage == d.Stage && x.Person == d.Person })
	spared := before.Attendance(dir).Untold
	if len(spared) == 0 || d.Stage != t.Stage {
		return nil
	}
	untold := t.Attendance(dir).Untold
	return slices.DeleteFunc(t.WaitingFor(dir), func(person string) bool { return !spared[person] || untold[person] })
}
