package approvals

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Absence says that a person is away.
type Absence struct {
	// From is when they leave. Zero means that they have left.
	From time.Time `json:",omitzero"`
	// Until is when they are back.
	Until time.Time
	// Delegate decides in their place. It may be empty.
	Delegate string
}

func (a Absence) covers(at time.Time) bool {
	return !at.IsZero() && !at.Before(a.From) && at.Before(a.Until)
}

// At returns the directory as of a given time, which determines who is away and who acts for them. Verbs call it
// themselves.
func (d Directory) At(now time.Time) Directory {
	d.now = dbTime(now)
	return d
}

// returningWithin counts the people who return within a duration as present.
func (d Directory) returningWithin(within time.Duration) Directory {
	if !d.now.IsZero() {
		d.backBy = d.now.Add(within)
	}
	return d
}

// withoutEntered returns the directory with only the configured absences.
func (d Directory) withoutEntered() Directory {
	d.Entered = nil
	return d
}

// absence returns the absence that applies to a person now, or zero. A configured absence wins over an entered one.
func (d Directory) absence(person string) Absence {
	if configured := d.Away[person]; configured.covers(d.now) {
		return configured
	}
	entered := d.Entered[person]
	entered.Delegate = d.Delegates[person]
	if entered.Delegate == "" || !entered.covers(d.now) {
		return Absence{}
	}
	return entered
}

// away reports whether a person is absent now.
func (d Directory) away(person string) bool { return !d.absence(person).Until.IsZero() }

// absent lists the people who are absent now, ordered by name.
func (d Directory) absent() []string {
	people := sortedUnion(slices.Collect(maps.Keys(d.Away)), maps.Keys(d.Entered))
	return slices.DeleteFunc(people, func(person string) bool { return !d.away(person) })
}

// NextReturn returns when the next absence begins or ends, or zero if none does. Until then [Directory.At] gives the same
// result.
func (d Directory) NextReturn(after time.Time) (next time.Time) {
	for _, absences := range []map[string]Absence{d.Away, d.Entered} {
		for _, absent := range absences {
			for _, at := range []time.Time{absent.From, absent.Until} {
				if at.After(after) && (next.IsZero() || at.Before(next)) {
					next = at
				}
			}
		}
	}
	return next
}

// maxDelegates bounds a chain of absent delegates.
const maxDelegates = 10

// delegate returns the first present person on an absent person's chain of delegates. It returns "" if the person is
// present or no delegate is. An entered absence hands over only its person's own places, so it cannot extend a chain.
func (d Directory) delegate(person string) string {
	to := d.absence(person).Delegate
	for range maxDelegates - 1 {
		if !d.Away[to].covers(d.now) {
			break
		}
		to = d.Away[to].Delegate
	}
	if to == person || !d.active(to) || d.away(to) {
		return ""
	}
	return to
}

// delegationHolds reports whether a delegate's vote still counts: the absent person has returned, or still has that
// delegate. An entered absence affects only the votes that were given under it, so entering one takes no approval away.
func (d Directory) delegationHolds(vote Decision) bool {
	absent := d.CurrentName(vote.For)
	configured, entered := d.Away[absent], d.Entered[absent]
	if configured.covers(d.now) {
		return d.chainHas(configured.Delegate, vote.Person, func(a Absence) bool { return a.covers(d.now) })
	}
	givenUnderEntered := entered.covers(vote.At) && !configured.covers(vote.At)
	if givenUnderEntered && entered.covers(d.now) {
		return d.chainHas(d.Delegates[absent], vote.Person, func(a Absence) bool { return a.covers(vote.At) })
	}
	return true
}

// chainHas reports whether a person is on the chain of delegates that begins with first. The chain follows the configured
// absences that apply.
func (d Directory) chainHas(first, person string, applies func(Absence) bool) bool {
	to := first
	for range maxDelegates - 1 {
		if to == person || !applies(d.Away[to]) {
			break
		}
		to = d.Away[to].Delegate
	}
	return to == person
}

// ActingFor returns who fills a person's place in an approver set: the person, if present or back in time, or else
// their delegate, who may also have a place of their own. It returns "" if no one does.
func (d Directory) ActingFor(person string) string {
	if until := d.absence(person).Until; until.IsZero() || until.Before(d.backBy) {
		return person
	}
	return d.delegate(person)
}

// StandsInFor lists the absent people whose places a person fills now, ordered by name.
func (d Directory) StandsInFor(person string) []string {
	return slices.DeleteFunc(d.absent(), func(absent string) bool { return d.delegate(absent) != person })
}

// asIfPresent returns the ticket and the directory as they would be if no one had entered an absence. A vote that a delegate
// may have given under such an absence becomes that of the absent person, so the delegate still has their own.
func (t Ticket) asIfPresent(dir Directory) (Ticket, Directory) {
	if len(dir.Delegates) == 0 {
		return t, dir
	}
	t.Decisions = slices.Clone(t.Decisions)
	for i, d := range t.Decisions {
		absent := dir.CurrentName(d.For)
		if dir.Delegates[absent] != "" && !dir.Away[absent].covers(d.At) && !d.Lapsed() {
			t.Decisions[i].Person, t.Decisions[i].For = d.For, ""
		}
	}
	return t, dir.withoutEntered()
}

// whoIsAway names the absences that cause a shortfall, or returns "" if it has another cause. It begins with a semicolon.
func (f feasibility) whoIsAway() (text string) {
	dir := f.dir
	f.dir.Away, f.dir.Entered = nil, nil
	if len(dir.absent()) == 0 || f.shortfall(maxScenarios) != nil {
		return ""
	}
	asked := dir.Members(f.plan.Asks())
	for _, person := range dir.absent() {
		to := dir.ActingFor(person)
		var why string
		switch {
		case !asked[person] || f.self[person] || to == person:
			continue
		case to == "":
			why = "no delegate is available"
		case f.self[to]:
			why = "the delegate " + to + " counts as a requester"
		case asked[to] || len(dir.StandsInFor(to)) > 1:
			why = "the delegate " + to + " has only one vote"
		default:
			continue
		}
		if strings.Count(text, ";") < maxUncounted {
			text += "; " + person + " is away until " + dir.absence(person).Until.UTC().Format("2006-01-02 15:04 UTC") + ", and " + why
		}
	}
	return text
}
