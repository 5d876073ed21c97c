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
func (r feasibility) shortfall(tries int) *shortage {
	for _, stages := range r.groups() {
		if m := r.groupShortfall(stages, tries); m != nil {
			return m
		}
	}
	return nil
}

// firstGroupShortfall is shortfall for only the stages that share votes with the first.
func (r feasibility) firstGroupShortfall(tries int) *shortage {
	return r.groupShortfall(r.groups()[0], tries)
}

// groups splits the remaining stages into groups. A person has one vote in each group.
func (r feasibility) groups() [][]int {
	out := [][]int{{r.stage}}
	for i := r.stage + 1; i < len(r.plan.Stages) && !r.currentOnly; i++ {
		if last := len(out) - 1; r.plan.sameVote(out[last][0], i) {
			out[last] = append(out[last], i)
		} else {
			out = append(out, []int{i})
		}
	}
	return out
}

func (r feasibility) groupShortfall(stages []int, tries int) *shortage {
	options := r.options(stages)
	chosen := make([]int, len(options))
	var best *shortage
	for range tries {
		m := r.combinationShortfall(stages, options, chosen)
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
func (r feasibility) options(stages []int) [][]scenario {
	var out [][]scenario
	for _, i := range stages {
		fired := 0
		if i < len(r.tiers) {
			fired = r.tiers[i]
		}
		if s := r.plan.Stages[i]; r.currentOnly {
			out = append(out, []scenario{{sets: s.sets(fired)}})
		} else {
			out = append(out, s.scenarios(fired, r.plan.ExpiresIn))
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
func (r feasibility) combinationShortfall(stages []int, options [][]scenario, chosen []int) *shortage {
	a := &assignment{}
	dir := r.directoryFor(options, chosen)
	for i, option := range options {
		for _, set := range option[chosen[i]].sets {
			a.room, a.taken = append(a.room, set.Approvals), append(a.taken, nil)
		}
	}
	for i, option := range options {
		for _, set := range option[chosen[i]].sets {
			a.fits = append(a.fits, r.candidates(set, stages[i], a.needed(), dir))
		}
	}
	return a.fill()
}

// directoryFor returns the directory with the roster that the ticket will have once the tiers of a combination have
// fired.
func (r feasibility) directoryFor(options [][]scenario, chosen []int) Directory {
	dir := r.dir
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
		roster, _ := Plan{Roster: r.dir.roster}.extendRoster(dir, names, r.dir.live)
		dir.frozen, dir.roster, dir.live = true, roster, r.dir.live
	}
	return dir
}

// candidates returns who may take a place in one set of a stage: the people who approved it, and those with a vote
// left. It lists at most places of the latter. That is the total over all sets, so enough remain however the other sets
// are filled.
func (r feasibility) candidates(set ApproverSet, stage, places int, dir Directory) map[string]bool {
	votes := r.votes
	if r.currentOnly { // a denial is no reason to escalate early
		votes = slices.DeleteFunc(slices.Clone(votes), func(d Decision) bool { return d.Verdict == Deny })
	}
	out := make(map[string]bool)
	for person := range dir.voters(set.From, r.self, r.plan.spent(votes, stage, dir)) {
		if out[person] = true; len(out) >= places {
			break
		}
	}
	for _, d := range r.votes {
		known := dir.active(d.Person) && !dir.void(d) && (d.For == "" || dir.delegationHolds(d))
		if d.Verdict == Approve && d.Stage == stage && known && dir.among(set.From, d.principal()) && !r.self[d.Person] && !r.self[d.For] {
			out[dir.CurrentName(d.Person)] = true
		}
	}
	return out
}
