package policy

import (
	"maps"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/internal/text/extid"
)

// Unsatisfiable names the rules and runs that have too few active approvers for any caller, such as "rule refund". It takes
// the requester's manager for granted, and leaves out a rule that asks a group whose members are not known yet.
func (c wholeConfig) Unsatisfiable(now time.Time) (names []string) {
	const manager = "the requester's manager"
	dir := c.Directory().At(now)
	dir.People, dir.Groups = maps.Clone(dir.People), maps.Clone(dir.Groups)
	if dir.People == nil || dir.Groups == nil {
		return nil // the configuration was not loaded
	}
	dir.People[manager] = approvals.Person{Name: manager}
	dir.Groups[approvals.RequestersManager] = []string{manager}
	for _, r := range c.Rules {
		if !c.satisfiable(r, dir) {
			names = append(names, "rule "+r.Name)
		}
	}
	for _, r := range c.Runs {
		if !c.satisfiable(r.Rule, dir) {
			names = append(names, "run "+r.Name)
		}
	}
	return names
}

func (c *Config) satisfiable(r Rule, dir approvals.Directory) bool {
	plan := approvals.Plan{Rule: r.Name, Action: r.Action, Stages: r.Stages, Distinct: r.Distinct, ExpiresIn: r.ExpiresIn}
	if r.Action != approvals.ActionApprove || slices.ContainsFunc(plan.Asks(), c.membersUnknown) {
		return true
	}
	if plan.Check(dir) != nil {
		return false
	}
	callers := wholeConfig{c}.CallersOf(r)
	for _, caller := range callers {
		plan.Excluded = dir.Owners[caller.Name]
		if plan.Check(dir) == nil {
			return true
		}
	}
	return len(callers) == 0
}

// CallersOf returns the callers whose calls a rule can match.
func (c wholeConfig) CallersOf(r Rule) (callers []Caller) {
	for _, caller := range c.Callers {
		named := len(r.Match.Callers) == 0 || slices.Contains(r.Match.Callers, caller.Name)
		allowed := r.Match.Upstream == "" || slices.Contains(caller.Upstreams, r.Match.Upstream)
		if named && allowed {
			callers = append(callers, caller)
		}
	}
	return callers
}

// membersUnknown reports whether a name is a live group that may have more members than the directory has yet.
func (c *Config) membersUnknown(name string) bool {
	id := c.directory.Live[name]
	if id == "" {
		return false
	}
	enrolls := slices.ContainsFunc(c.Groups, func(g Group) bool { return g.Name == name && g.Enroll })
	unfetched := func(account string) bool {
		_, known := c.facts.Users[account]
		return !known
	}
	_, schedule := extid.Schedule(id)
	needsAccounts := !schedule && (enrolls || c.Slack.MatchEmail)
	return !c.knownGroups[id] || needsAccounts && slices.ContainsFunc(c.facts.Groups[id].Members, unfetched)
}
