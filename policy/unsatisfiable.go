package policy

import (
	"maps"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/extid"
)

// ShortRule is a rule or a run with too few approvers.
type ShortRule struct {
	// Name is like "rule refund".
	Name string
	// Away names its absent approvers, if it would have enough with them.
	Away []string
}

// Unsatisfiable lists the rules and runs that have too few active approvers for any caller.
func (c *Config) Unsatisfiable(now time.Time) (out []ShortRule) {
	present, quorums := c.quorums()
	dir := present.At(now)
	for _, q := range quorums {
		if q.metForAny(dir) {
			continue
		}
		short := ShortRule{Name: q.name}
		if q.metForAny(present) {
			for _, person := range approvals.Names(q.asked) {
				if dir.ActingFor(person) != person {
					short.Away = append(short.Away, dir.DisplayName(person))
				}
			}
		}
		out = append(out, short)
	}
	return out
}

// quorum is what a rule or a run needs.
type quorum struct {
	name string
	plan approvals.Plan
	// asked has its approvers. At least spare of them can be away.
	asked map[string]bool
	spare int
	// owners has the distinct lists of owners of the callers that it can match.
	owners [][]string
}

// quorums returns the rules and runs that need approval, and a directory in which no one is away. It takes the requester's
// manager for granted, and leaves out a rule that asks a group whose members are not known yet.
func (c *Config) quorums() (dir approvals.Directory, out []quorum) {
	const manager = "the requester's manager"
	dir = c.Directory().At(time.Time{})
	dir.People, dir.Groups = maps.Clone(dir.People), maps.Clone(dir.Groups)
	if dir.People == nil || dir.Groups == nil {
		return dir, nil // the configuration was not loaded
	}
	dir.People[manager] = approvals.Person{Name: manager}
	dir.Groups[approvals.RequestersManager] = []string{manager}
	add := func(name string, r Rule) {
		q := quorum{name: name, plan: approvals.Plan{Rule: r.Name, Action: r.Action, Stages: r.Stages, Distinct: r.Distinct, ExpiresIn: r.ExpiresIn}}
		if r.Action != approvals.ActionApprove || slices.ContainsFunc(q.plan.Asks(), c.membersUnknown) {
			return
		}
		q.asked = dir.Members(q.plan.Asks())
		for _, caller := range c.CallersOf(r) {
			q.owners = append(q.owners, dir.Owners[caller.Name])
		}
		slices.SortFunc(q.owners, slices.Compare)
		if q.owners = slices.CompactFunc(q.owners, slices.Equal); q.owners == nil {
			q.owners = [][]string{nil}
		}
		q.spare = q.spareApprovers(dir)
		out = append(out, q)
	}
	for _, r := range c.Rules {
		add("rule "+r.Name, r)
	}
	for _, r := range c.Runs {
		add("run "+r.Name, r.Rule)
	}
	return dir, out
}

// met reports whether the people in dir can approve a call of a caller with these owners.
func (q quorum) met(dir approvals.Directory, owners []string) bool {
	q.plan.Excluded = owners
	return q.plan.Check(dir) == nil
}

func (q quorum) metForAny(dir approvals.Directory) bool {
	return slices.ContainsFunc(q.owners, func(owners []string) bool { return q.met(dir, owners) })
}

// CallersOf returns the callers whose calls a rule can match.
func (c *Config) CallersOf(r Rule) (callers []Caller) {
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
