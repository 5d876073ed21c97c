package approvals

import "slices"

// maxScenarios bounds the combinations of escalations that are tried. A plan that none of them meets counts as
// unsatisfiable.
const maxScenarios = 256

// feasibility decides whether a plan's stages from stage on can still be met if every eligible person in dir approves.
type feasibility struct {
	plan  Plan
	stage int
	// tiers counts the tiers that have fired, by stage.
	tiers []int
	// votes cannot move to another stage. The people in self count as the requester, and cannot vote.
	votes []Decision
	self  map[string]bool
	dir   Directory
	// currentOnly checks only the first stage, and only with the tiers that have fired.
	currentOnly bool
}

// shortfall returns the smallest shortage of approvals over the first tries combinations of scenarios, or nil if the
// plan can be met. In the first combination no approver is replaced.
func (f feasibility) shortfall(tries int) *shortage {
	for _, stages := range f.groups() {
		if m := f.groupShortfall(stages, tries); m != nil {
			return m
		}
	}
	return nil
}

// firstGroupShortfall is shortfall for only the stages that share votes with the first.
func (f feasibility) firstGroupShortfall(tries int) *shortage {
	return f.groupShortfall(f.groups()[0], tries)
}

// groups splits the remaining stages into groups. A person has one vote in each group.
func (f feasibility) groups() [][]int {
	out := [][]int{{f.stage}}
	for i := f.stage + 1; i < len(f.plan.Stages) && !f.currentOnly; i++ {
		if last := len(out) - 1; f.plan.sameVote(out[last][0], i) {
			out[last] = append(out[last], i)
		} else {
			out = append(out, []int{i})
		}
	}
	return out
}

func (f feasibility) groupShortfall(stages []int, tries int) *shortage {
	options := f.options(stages)
	chosen := make([]int, len(options))
	var best *shortage
	for range tries {
		m := f.combinationShortfall(stages, options, chosen)
		if m == nil {
			return nil
		}
		if best == nil || m.needed-m.have < best.needed-best.have {
			best = m
		}
		if !nextCombination(chosen, options) {
			break
		}
	}
	return best
}

// options lists the scenarios of each stage.
func (f feasibility) options(stages []int) [][]scenario {
	var out [][]scenario
	for _, i := range stages {
		fired := 0
		if i < len(f.tiers) {
			fired = f.tiers[i]
		}
		if s := f.plan.Stages[i]; f.currentOnly {
			out = append(out, []scenario{{sets: s.sets(fired)}})
		} else {
			out = append(out, s.scenarios(fired, f.plan.ExpiresIn))
		}
	}
	return out
}

// nextCombination advances chosen like an odometer. It returns false after the last combination.
func nextCombination(chosen []int, options [][]scenario) bool {
	for i := range chosen {
		if chosen[i]++; chosen[i] < len(options[i]) {
			return true
		}
		chosen[i] = 0
	}
	return false
}

// combinationShortfall checks one combination. It must fill every place of its stages, with one place for each person.
func (f feasibility) combinationShortfall(stages []int, options [][]scenario, chosen []int) *shortage {
	a := &assignment{}
	dir := f.directoryFor(options, chosen)
	for i, option := range options {
		for _, set := range option[chosen[i]].sets {
			a.room, a.taken = append(a.room, set.Approvals), append(a.taken, nil)
		}
	}
	for i, option := range options {
		for _, set := range option[chosen[i]].sets {
			a.fits = append(a.fits, f.candidates(set, stages[i], a.needed(), dir))
		}
	}
	return a.fill()
}

// directoryFor returns the directory with the roster that the ticket will have once the tiers of a combination have
// fired.
func (f feasibility) directoryFor(options [][]scenario, chosen []int) Directory {
	dir := f.dir
	if !dir.frozen {
		return dir
	}
	var names []string
	for i, option := range options {
		names = append(names, option[chosen[i]].asked...)
	}
	names = slices.DeleteFunc(names, func(name string) bool { _, asked := dir.roster[name]; return asked })
	if len(names) > 0 {
		dir.frozen, dir.roster, dir.live = false, nil, nil
		roster, _ := Plan{Roster: f.dir.roster}.extendRoster(dir, names, f.dir.live)
		dir.frozen, dir.roster, dir.live = true, roster, f.dir.live
	}
	return dir
}

// candidates returns who may take a place in one set of a stage: the people who approved it, and those with a vote
// left. It lists at most places of the latter. That is the total over all sets, so enough remain however the other sets
// are filled.
func (f feasibility) candidates(set ApproverSet, stage, places int, dir Directory) map[string]bool {
	votes := f.votes
	if f.currentOnly { // a denial is no reason to escalate early
		votes = slices.DeleteFunc(slices.Clone(votes), func(d Decision) bool { return d.Verdict == Deny })
	}
	out := make(map[string]bool)
	for person := range dir.voters(set.From, f.self, f.plan.spent(votes, stage, dir)) {
		if out[person] = true; len(out) >= places {
			break
		}
	}
	for _, d := range f.votes {
		known := dir.active(d.Person) && !dir.void(d) && (d.For == "" || dir.delegationHolds(d))
		if d.Verdict == Approve && d.Stage == stage && known && dir.among(set.From, d.principal()) && !f.self[d.Person] && !f.self[d.For] {
			out[dir.CurrentName(d.Person)] = true
		}
	}
	return out
}
