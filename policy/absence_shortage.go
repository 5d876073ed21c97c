package policy

import (
	"maps"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/text/plural"
	"countersign/policy/yamlfile"
)

// adviseOnAbsences names the rules that an absence leaves short, for each entry of delegates and each away that has not ended.
func (d *decoder) adviseOnAbsences(c *Config, now time.Time) (out Problems) {
	if len(c.Delegates)+len(c.directory.Away) == 0 {
		return nil
	}
	dir, quorums := c.quorums()
	advise := func(at yamlfile.Pos, person string, away approvals.Absence) {
		if short := shortWhileAway(quorums, dir, person, away); len(short) > 0 {
			out = append(out, yamlfile.Advice(at, "add an approver, or name a delegate who is neither an approver nor a requester there",
				"while %s is away, too few approvers are left for %s, so those requests are refused", person, plural.Names(short, 10)))
		}
	}
	for _, pair := range d.draft.delegates {
		person := pair.person.Text
		if _, listed := dir.People[person]; !listed {
			person = dir.CurrentName(extid.Person(person))
		}
		advise(pair.person.At, person, approvals.Absence{})
	}
	for _, p := range d.draft.people {
		if away := dir.Away[p.name.Text]; away.Until.After(now) {
			advise(p.name.At, p.name.Text, overlap(away, approvals.Absence{From: now, Until: away.Until}))
		}
	}
	return out
}

// ShortWhileAway names the rules and runs that would refuse some caller's calls during an absence that a person enters. The
// zero absence stands for a long one, during which no one else is away.
func (c *Config) ShortWhileAway(person string, away approvals.Absence) []string {
	dir, quorums := c.quorums()
	return shortWhileAway(quorums, dir, person, away)
}

func shortWhileAway(quorums []quorum, present approvals.Directory, person string, away approvals.Absence) (names []string) {
	if away.Until.IsZero() {
		present.Away, present.Entered = nil, nil
		away.From = time.Unix(0, 0)
		away.Until = away.From.AddDate(1, 0, 0)
	}
	absent := present
	present.Entered = withAbsence(present.Entered, person, approvals.Absence{})
	if configured := present.Away[person]; configured.Until.Equal(away.Until) {
		present.Away = withAbsence(present.Away, person, approvals.Absence{})
	} else {
		absent.Entered = withAbsence(absent.Entered, person, away)
	}
	for _, q := range quorums {
		if !q.mayMiss(person, absent) {
			continue
		}
		for at := away.From; !at.IsZero() && at.Before(away.Until); at = absent.NextReturn(at) {
			newlyRefused := func(owners []string) bool { return !q.met(absent.At(at), owners) && q.met(present.At(at), owners) }
			if slices.ContainsFunc(q.owners, newlyRefused) {
				names = append(names, q.name)
				break
			}
		}
	}
	return names
}

// mayMiss reports whether a person's absence can matter. It spares large configurations most checks.
func (q quorum) mayMiss(person string, dir approvals.Directory) bool {
	if q.spare >= len(dir.Away)+len(dir.Entered) {
		return false
	}
	for member := range q.asked {
		if member == person || dir.Delegates[member] == person || dir.Away[member].Delegate == person {
			return true
		}
	}
	return false
}

// spareApprovers returns how many approvers the smallest set can lose, even if it must give all approvals.
func (q quorum) spareApprovers(dir approvals.Directory) int {
	smallest := len(q.asked)
	for _, stage := range q.plan.Stages {
		for _, set := range stage.Need {
			smallest = min(smallest, len(dir.Members(set.From)))
		}
	}
	mostOwners := slices.MaxFunc(q.owners, func(a, b []string) int { return len(a) - len(b) })
	return smallest - needed(q.plan.Stages) - len(mostOwners)
}

func withAbsence(all map[string]approvals.Absence, person string, away approvals.Absence) map[string]approvals.Absence {
	out := make(map[string]approvals.Absence)
	maps.Copy(out, all)
	out[person] = away
	return out
}
