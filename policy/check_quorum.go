package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/text/plural"
	"countersign/policy/yamlfile"
)

// directory returns the people, groups and owners as configured.
func (d *decoder) directory() approvals.Directory {
	dir := approvals.Directory{
		People: make(map[string]approvals.Person, len(d.draft.people)),
		Groups: make(map[string][]string, len(d.draft.groups)),
		Owners: make(map[string][]string, len(d.draft.callers)),
		Away:   d.absences(),
	}
	for _, p := range d.draft.people {
		if p.name.Text != "" {
			dir.People[p.name.Text] = p.person()
		}
	}
	for _, g := range d.draft.groups {
		if _, twice := dir.Groups[g.name.Text]; twice {
			continue
		}
		dir.Groups[g.name.Text] = yamlfile.Texts(g.members)
		if g.hours != nil {
			if dir.Hours == nil {
				dir.Hours = make(map[string]approvals.WorkingHours)
			}
			dir.Hours[g.name.Text] = g.hours
		}
		if g.liveID() != "" {
			if dir.Live == nil {
				dir.Live = make(map[string]string)
			}
			dir.Live[g.name.Text] = g.liveID()
		}
	}
	for _, c := range d.draft.callers {
		dir.Owners[c.name.Text] = yamlfile.Texts(c.owners)
		if c.requesters.Text != "" {
			if dir.SlackRequesters == nil {
				dir.SlackRequesters = make(map[string]bool)
			}
			dir.SlackRequesters[c.name.Text] = true
		}
	}
	return dir
}

// withPlaceholderMembers fills each live group that a rule asks with as many placeholders as the rule needs.
// The real members are known only once Slack has been asked. The requester's manager gets one placeholder.
func (r ruleDraft) withPlaceholderMembers(dir approvals.Directory) approvals.Directory {
	names, most := r.demands()
	asksManager := slices.Contains(names, approvals.RequestersManager)
	live := slices.DeleteFunc(names, func(name string) bool { return dir.Live[name] == "" })
	if len(live) == 0 && !asksManager {
		return dir
	}
	dir.People, dir.Groups = maps.Clone(dir.People), maps.Clone(dir.Groups)
	if asksManager {
		const who = "the requester's manager"
		dir.People[who], dir.Groups[approvals.RequestersManager] = approvals.Person{Name: who}, []string{who}
	}
	for _, name := range live {
		for i := range most {
			who := fmt.Sprintf("a member of %s (%d)", name, i+1)
			dir.People[who] = approvals.Person{Name: who}
			dir.Groups[name] = append(dir.Groups[name], who)
		}
	}
	return dir
}

// person builds a Person. Further Slack IDs, addresses and logins become its accounts.
func (p personDraft) person() approvals.Person {
	out := approvals.Person{Name: p.name.Text, Manager: p.manager.Text}
	for _, a := range p.actors {
		out.Actors = append(out.Actors, a.issuer.Text+" "+a.subject.Text)
	}
	var more []string
	if len(p.slack) > 0 {
		out.Slack, more = p.slack[0].Text, append(more, yamlfile.Texts(p.slack[1:])...)
	}
	if len(p.email) > 0 {
		out.Email, more = p.email[0].Text, append(more, yamlfile.Texts(p.email[1:])...)
	}
	for _, a := range p.logins {
		more = append(more, a.subject.Text)
	}
	for _, account := range more {
		if account != out.Slack && !strings.EqualFold(account, out.Email) && !slices.Contains(out.Accounts, account) {
			out.Accounts = append(out.Accounts, account)
		}
	}
	return out
}

// checkQuorums reports rules that can never be approved, at all or once a caller's owners are
// excluded. Absences are checked by checkAway.
func (d *decoder) checkQuorums() {
	everyone, mostOwners := d.directory(), 0
	for _, c := range d.draft.callers {
		mostOwners = max(mostOwners, len(c.owners))
	}
	for _, r := range d.draft.rulesAndRuns() {
		if r.Action != approvals.ActionApprove {
			continue
		}
		// More people never make a quorum harder, so a rule that passes with a sample passes.
		// The full directory is needed only to word a problem.
		before := len(d.Problems)
		if d.checkQuorum(*r, r.sample(everyone, mostOwners)); len(d.Problems) > before {
			d.Problems = d.Problems[:before]
			d.checkQuorum(*r, everyone)
		}
	}
}

func (d *decoder) checkQuorum(r ruleDraft, known approvals.Directory) {
	dir := r.withPlaceholderMembers(known)
	if d.checkSets(r, dir) && !r.broken && d.checkPlan(r, dir, nil, "") {
		d.checkForCallers(r, dir)
	}
}

// sample returns a directory with only the people and groups that a rule asks. Each group is cut
// to the number of members that the rule can use after excluding some, so that the work per
// rule does not depend on the size of groups.
func (r ruleDraft) sample(dir approvals.Directory, excluded int) approvals.Directory {
	out := approvals.Directory{People: make(map[string]approvals.Person), Groups: make(map[string][]string), Live: dir.Live}
	names, votes := r.demands()
	for _, name := range names {
		members, isGroup := dir.Groups[name]
		if isGroup {
			members = slices.Clip(members[:min(len(members), votes+excluded)])
			out.Groups[name] = members
		} else {
			members = []string{name}
		}
		for _, member := range members {
			if p, known := dir.People[member]; known {
				out.People[member] = p
			}
		}
	}
	return out
}

// demands returns the distinct people and groups that a rule asks, and an upper bound on the votes it needs.
func (r ruleDraft) demands() (names []string, votes int) {
	names, votes = yamlfile.Texts(r.glass), 1
	for _, s := range r.stages {
		votes += s.denials
		for _, p := range s.phases() {
			for _, set := range p.need {
				names, votes = append(names, yamlfile.Texts(set.from)...), votes+set.approvals
			}
			for _, t := range p.tiers {
				names = append(names, yamlfile.Texts(t.to)...)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), votes
}

// phase is a period of a stage with one list of approver sets. Its tiers change only who is asked.
type phase struct {
	need  []setDraft
	tiers []tierDraft
}

// phases returns one phase for the stage's own sets and one for each tier that has sets.
func (s stageDraft) phases() []phase {
	out := []phase{{need: s.need}}
	for _, t := range s.tiers {
		last := &out[len(out)-1]
		if len(t.need) == 0 {
			last.tiers = append(last.tiers, t)
			continue
		}
		out = append(out, phase{need: t.need})
	}
	return out
}

// eligible returns the people who can ever count in a set, including those that tiers add.
func (p phase) eligible(set setDraft, dir approvals.Directory) map[string]bool {
	out := dir.Members(yamlfile.Texts(set.from))
	for _, t := range p.tiers {
		maps.Copy(out, dir.Members(yamlfile.Texts(t.to)))
	}
	return out
}

// able returns the people who can ever decide on a stage.
func (s stageDraft) able(dir approvals.Directory) map[string]bool {
	out := make(map[string]bool)
	for _, p := range s.phases() {
		for _, set := range p.need {
			maps.Copy(out, p.eligible(set, dir))
		}
	}
	return out
}

func (r ruleDraft) able(dir approvals.Directory) map[string]bool {
	out := make(map[string]bool)
	for _, s := range r.stages {
		maps.Copy(out, s.able(dir))
	}
	return out
}

// checkSets checks each approver set alone, which gives the most precise position for an error.
func (d *decoder) checkSets(r ruleDraft, dir approvals.Directory) bool {
	before := len(d.Problems)
	for _, s := range r.stages {
		for _, p := range s.phases() {
			for _, set := range p.need {
				able := p.eligible(set, dir)
				if len(able) < set.approvals && (!r.broken || !d.hasUnknownName(p, set)) {
					d.Problem(set.approvalsAt, "", "%s asked for, but only %s may decide: %s",
						plural.Count(set.approvals, "approval is", "approvals are"), plural.Count(len(able), "person", "people"), listPeople(able))
				}
			}
		}
		if !r.broken || !slices.ContainsFunc(s.phases(), d.phaseHasUnknownName) {
			d.checkDenials(s, dir, nil, "")
		}
	}
	return len(d.Problems) == before
}

// checkDenials reports a stage that needs more denials than it has approvers after exclusions.
// as names the caller in the message.
func (d *decoder) checkDenials(s stageDraft, dir approvals.Directory, excluded []string, as string) {
	able := s.able(dir)
	for _, name := range excluded {
		delete(able, name)
	}
	if s.denials > 1 && len(able) < s.denials {
		d.Problem(s.denialAt, "", "%d denials can never be reached%s: only %s may decide", s.denials, as, plural.Count(len(able), "person", "people"))
	}
}

// hasUnknownName reports whether a set is empty or has an unknown name. Both are reported elsewhere.
func (d *decoder) hasUnknownName(p phase, set setDraft) bool {
	asked := slices.Clone(set.from)
	if len(asked) == 0 {
		return true
	}
	for _, t := range p.tiers {
		asked = append(asked, t.to...)
	}
	known := append(d.approverNames(), approvals.RequestersManager)
	return slices.ContainsFunc(asked, func(w yamlfile.Word) bool { return !slices.Contains(known, w.Text) })
}

// phaseHasUnknownName is hasUnknownName for any set of a phase.
func (d *decoder) phaseHasUnknownName(p phase) bool {
	return slices.ContainsFunc(p.need, func(set setDraft) bool { return d.hasUnknownName(p, set) })
}

// checkPlan checks that a rule can be approved without the excluded people. as names the caller
// in the message.
func (d *decoder) checkPlan(r ruleDraft, dir approvals.Directory, excluded []string, as string) bool {
	plan := approvals.Plan{Rule: r.Name, Action: r.Action, Stages: r.Stages, Excluded: excluded, Distinct: r.Distinct}
	for i, s := range r.Stages {
		alone := plan
		alone.Stages = []approvals.Stage{s}
		if len(r.Stages) > 1 && alone.Check(dir) != nil {
			d.Problem(r.stages[i].at, "", "stage %q can never be approved%s: %s", s.Name, as, shortage(alone, dir))
			return false
		}
	}
	if plan.Check(dir) != nil {
		d.Problem(r.name.At, "", "rule %q can never be approved%s: %s", r.Name, as, shortage(plan, dir))
		return false
	}
	return d.checkTakeovers(r, plan, dir, as)
}

// checkTakeovers checks each stage after each tier that replaces its approvers.
func (d *decoder) checkTakeovers(r ruleDraft, plan approvals.Plan, dir approvals.Directory, as string) bool {
	for i, s := range r.Stages {
		for n, tier := range s.Escalate {
			if tier.Mode != approvals.ModeReplace {
				continue
			}
			plan.Stages = []approvals.Stage{after(s, n+1)}
			if plan.Check(dir) != nil {
				d.Problem(r.stages[i].tiers[n].at, "", "after this escalation stage %q can never be approved%s: %s", s.Name, as, shortage(plan, dir))
				return false
			}
		}
	}
	return true
}

// after returns a stage after n tiers have fired. It keeps the later tiers up to the next one
// that replaces approvers.
func after(s approvals.Stage, n int) approvals.Stage {
	out := s
	out.Need, out.Escalate = slices.Clone(s.Need), nil
	for _, t := range s.Escalate[:n] {
		switch {
		case len(t.Need) > 0:
			out.Need = slices.Clone(t.Need)
		case t.Mode == approvals.ModeReplace:
			for i := range out.Need {
				out.Need[i].From = t.To
			}
		default:
			for i := range out.Need {
				out.Need[i].From = slices.Concat(out.Need[i].From, t.To)
			}
		}
	}
	for _, t := range s.Escalate[n:] {
		if t.Mode == approvals.ModeReplace {
			break
		}
		out.Escalate = append(out.Escalate, t)
	}
	return out
}

// shortage describes the approvals a plan needs and the people available.
func shortage(plan approvals.Plan, dir approvals.Directory) string {
	n, people := needed(plan.Stages), able(plan, dir)
	text := "it needs " + plural.Count(n, "approval", "approvals by distinct people")
	if len(people) < n {
		return text + ", but only these may decide: " + listPeople(people)
	}
	return text + ", which these people cannot give in any combination: " + listPeople(people)
}

func needed(stages []approvals.Stage) (n int) {
	for _, s := range stages {
		for _, set := range s.Need {
			n += set.Approvals
		}
	}
	return n
}

// able returns the people a plan can ever ask, without the excluded.
func able(plan approvals.Plan, dir approvals.Directory) map[string]bool {
	out := make(map[string]bool)
	for _, s := range plan.Stages {
		for _, set := range s.Need {
			maps.Copy(out, dir.Members(set.From))
		}
		for _, t := range s.Escalate {
			maps.Copy(out, dir.Members(t.To))
			for _, set := range t.Need {
				maps.Copy(out, dir.Members(set.From))
			}
		}
	}
	for _, name := range plan.Excluded {
		delete(out, name)
	}
	return out
}

// checkForCallers repeats the checks for each caller that the rule can match and whose
// owners are among those who would decide.
func (d *decoder) checkForCallers(r ruleDraft, dir approvals.Directory) {
	people, bypass := r.able(dir), dir.Members(yamlfile.Texts(r.glass))
	kinds, good := r.kinds(dir), make(map[string]bool)
	for _, c := range d.callersOf(r) {
		owners := yamlfile.Texts(c.owners)
		left := maps.Clone(bypass)
		as := fmt.Sprintf(" for caller %q, whose owners do not count", c.name.Text)
		if alike := kindsOf(owners, kinds); slices.ContainsFunc(owners, func(name string) bool { return people[name] }) && !good[alike] {
			before := len(d.Problems)
			if d.checkPlan(r, dir, owners, as) {
				for _, s := range r.stages {
					d.checkDenials(s, dir, owners, as)
				}
			}
			good[alike] = len(d.Problems) == before
		}
		for _, name := range owners {
			delete(left, name)
		}
		if len(bypass) > 0 && len(left) == 0 && !r.BreakGlass.OwnCalls {
			d.Problem(r.glassAt, "", "no one can break the glass%s: only these may: %s", as, listPeople(bypass))
		}
	}
}

// kinds maps each approver to the sets and tiers that ask them. People of one kind are
// interchangeable, so excluding any one of them has the same effect.
func (r ruleDraft) kinds(dir approvals.Directory) map[string]string {
	out := make(map[string]string)
	place := 0
	note := func(from []yamlfile.Word) {
		for name := range dir.Members(yamlfile.Texts(from)) {
			out[name] += fmt.Sprintf(" %d", place)
		}
		place++
	}
	for _, s := range r.stages {
		for _, set := range s.need {
			note(set.from)
		}
		for _, t := range s.tiers {
			note(t.to)
			for _, set := range t.need {
				note(set.from)
			}
		}
	}
	return out
}

// kindsOf returns a key for the kinds of some people, with their counts.
func kindsOf(names []string, kinds map[string]string) string {
	var out []string
	for _, name := range names {
		if kind := kinds[name]; kind != "" {
			out = append(out, kind)
		}
	}
	slices.Sort(out)
	return strings.Join(out, ",")
}

// listPeople formats the first few names of a set of people.
func listPeople(set map[string]bool) string {
	const most = 5
	people := approvals.Names(set)
	switch {
	case len(people) == 0:
		return "nobody"
	case len(people) > most:
		return fmt.Sprintf("%s and %d more", strings.Join(people[:most], ", "), len(people)-most)
	}
	return strings.Join(people, ", ")
}
