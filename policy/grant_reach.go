package policy

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/policy/cel"
)

const reachDomain = "countersign-rule-reach/v1\n"

// reach returns a digest of what decides which of a caller's calls to an upstream reach rule i: the rule's own match,
// and that of each earlier rule which could take some of those calls first. A grant ends when the digest changes.
func (c *Config) reach(i int, q *cel.Input) string {
	var earlier []string
	for j := range i {
		if c.mayIntercept(j, i, q) {
			earlier = append(earlier, matchDigest(c.Rules[j], q))
		}
	}
	return digest(reachDomain, append(sorted(earlier), matchDigest(c.Rules[i], q)))
}

// matchDigest hashes what a rule matches. An allow rule matches fewer calls than another rule with the same match: it
// needs the exact path, and a condition that can be evaluated.
func matchDigest(r Rule, q *cel.Input) string {
	m := r.Match
	m.Methods, m.Callers, m.Tools, m.Operations = sorted(m.Methods), sorted(m.Callers), sorted(m.Tools), sorted(m.Operations)
	var owners []string
	if strings.Contains(m.When, "owners") {
		owners = sorted(q.Owners)
	}
	parts := []any{m, r.Action == approvals.ActionAllow, owners}
	if r.Continue {
		parts = append(parts, "continue")
	}
	return digest(reachDomain, parts)
}

// mayIntercept reports whether an earlier rule could keep some of a caller's calls from a later one. When in doubt, it
// returns true. A rule with a budget keeps none away, because calls pass it once the budget is used up. Nor does a rule with
// continue that has no stages.
func (c *Config) mayIntercept(earlier, later int, q *cel.Input) bool {
	a, b := c.Rules[earlier].Match, c.Rules[later].Match
	u, _ := c.Upstream(q.Call.Upstream)
	return c.Rules[earlier].Budget == nil && c.Rules[earlier].Action != "" &&
		(a.Upstream == "" || a.Upstream == q.Call.Upstream) &&
		(len(a.Callers) == 0 || slices.Contains(a.Callers, q.Caller)) &&
		mayShare(a.Methods, b.Methods) && mayShare(a.Tools, b.Tools) && (q.Tool != "" || len(a.Tools) == 0) &&
		c.rules.paths[earlier].MayOverlap(c.rules.paths[later], len(u.Paths) > 0)
}

// mayShare reports whether two lists of names or patterns could match one name. An empty list matches every name.
func mayShare(a, b []string) bool {
	return len(a) == 0 || len(b) == 0 || slices.ContainsFunc(a, func(x string) bool {
		return slices.ContainsFunc(b, func(y string) bool {
			bothWild := strings.Contains(x, "*") && strings.Contains(y, "*")
			return matchesPattern(x, y) || matchesPattern(y, x) || bothWild
		})
	})
}
