package policy

import (
	"slices"

	"countersign/approvals"
	"countersign/policy/cel"
)

// whySuccessAdds is the reason for applying a rule of [ruleMatch].success.
const whySuccessAdds = "it allows only another spelling of the path, but its conditions of success apply"

// successRules returns the allow rules before the exact one that have conditions of success, and that would decide
// another spelling of the path. Their budgets do not matter.
func (c *Config) successRules(q *cel.Input, exact exactMatch, spellings [][]string) (out []match) {
	if len(c.rules.withSuccess) == 0 {
		return nil
	}
	q = inputAt(q, q.Now) // these evaluations must not change the results, costs and budgets that decide the call
	q.Written = exact.path
	for _, r := range c.rules.withSuccess {
		if r.rule >= exact.rule || !r.match.concerns(Caller{Name: q.Caller}, q.Call) {
			continue
		}
		decides := func(path []string) bool { return c.decidesSpelling(r, q, path) }
		regrouped := r.path.HasEncodedSlash() && decides(exact.path)
		if regrouped || slices.ContainsFunc(spellings, decides) {
			out = append(out, match{rule: r.rule})
		}
	}
	return out
}

// decidesSpelling reports whether a route is the first that matches, if a server reads the path as the route spells it.
func (c *Config) decidesSpelling(r route, q *cel.Input, path []string) bool {
	if r.path.HasEncodedSlash() {
		path = r.path.Regroup(path)
	}
	if !r.path.Fits(path, true) {
		return false
	}
	path = r.path.Respell(c.conditionSpelling(r.rule, q, path))
	if !c.matchesExactly(r.rule, q, path) {
		return false
	}
	first, _ := c.rules.first(q, path, false, 0) // a rule whose condition fails is the first too
	return first < 0 || first >= r.rule
}

// addSuccess adds the conditions of success of a call's other rules to a plan that has those of its exact rule.
func (c *Config) addSuccess(plan *approvals.Plan, m ruleMatch, upstream Upstream) {
	if plan.Action == approvals.ActionDeny || len(m.added)+len(m.success) == 0 {
		return
	}
	m.added = slices.Clone(m.added)
	for _, x := range m.success {
		m.added = append(m.added, addedMatch{match: x})
	}
	narrowSuccess(plan, c.rulesIn(m)[1:], upstream)
}
