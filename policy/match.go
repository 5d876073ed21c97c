package policy

import (
	"slices"

	"countersign/approvals"
	"countersign/policy/cel"
	"countersign/policy/urlpath"
)

// match is a rule that matches one reading of a call.
type match struct {
	// rule is an index into Config.Rules, or -1 if no rule matches. err is the error of its condition.
	rule int
	err  error
	// path and operation are the reading.
	path      []string
	operation string
	// rerouted is set if the reading has other segments than the call, and not only another spelling of them.
	rerouted bool
	// unreadable is set if the path has too many readings to evaluate.
	unreadable bool
}

// exactMatch is the first rule that matches a call as it is written. Only this rule may describe the call.
type exactMatch struct{ match }

// addedMatch is a rule that matches another reading of a call, or that has continue. It can only restrict the call.
type addedMatch struct {
	match
	// why is for approvers, such as "it matches without the trailing slash".
	why string
}

// ruleMatch holds the rules of a call. A rule can be in added more than once, and can also be the exact rule.
type ruleMatch struct {
	exact exactMatch
	added []addedMatch
	// success has the allow rules of other spellings. They add their conditions of success, and nothing else.
	success []match
}

// all returns every match, the exact one first.
func (m ruleMatch) all() []match {
	out := []match{m.exact.match}
	for _, a := range m.added {
		out = append(out, a.match)
	}
	return out
}

// distinct returns the first match of each rule, the exact one first.
func (m ruleMatch) distinct() (out []match) {
	for _, x := range m.all() {
		if x.rule >= 0 && !slices.ContainsFunc(out, func(known match) bool { return known.rule == x.rule }) {
			out = append(out, x)
		}
	}
	return out
}

// rulesIn returns the rules of a call, the exact one first.
func (c *Config) rulesIn(m ruleMatch) (out []Rule) {
	for _, x := range m.distinct() {
		out = append(out, c.Rules[x.rule])
	}
	return out
}

// asking returns the first match of each rule that needs approval.
func (c *Config) asking(m ruleMatch) []match {
	return slices.DeleteFunc(m.distinct(), func(x match) bool { return c.actionOf(x) != approvals.ActionApprove })
}

// denial returns the match that denies a call. Of several, it returns the one with the earliest rule.
func (c *Config) denial(m ruleMatch) (out match, denied bool) {
	for _, x := range m.all() {
		earlier := x.rule >= 0 && x.rule < out.rule
		if c.actionOf(x) == approvals.ActionDeny && (!denied || earlier) {
			out, denied = x, true
		}
	}
	return out, denied
}

func (c *Config) actionOf(m match) approvals.Action {
	if m.rule < 0 || m.err != nil {
		return approvals.ActionDeny
	}
	return c.Rules[m.rule].Action
}

// matchSpellings returns the rules for one way to split a call's path. Many servers treat /customers/42/ and
// /Customers/42 as /customers/42. An earlier rule that asks or denies is therefore added if it matches regardless of case,
// a trailing slash or a format suffix. So is one for an operation that the call includes or could be.
func (c *Config) matchSpellings(q *cel.Input, path []string) ruleMatch {
	q.Written = path
	capitals := urlpath.HasUpper(path)
	shorter, slashed := urlpath.TrimSlash(path)
	loose := c.rules.loose || len(q.Operation.Includes) > 0 || q.Operation.AnyOf != "" || capitals || urlpath.MayHaveFormat(shorter[len(shorter)-1])
	var spellings [][]string
	if loose {
		q.CacheResults() // the same conditions are evaluated more than once
		spellings = append(spellings, path)
	}
	if slashed {
		spellings = append(spellings, shorter)
	}
	if capitals { // conditions usually name paths in lower case
		spellings = append(spellings, urlpath.ToLower(path))
	}
	if capitals && slashed {
		spellings = append(spellings, urlpath.ToLower(shorter))
	}
	rule, err := c.rules.first(q, path, false, 0)
	m := ruleMatch{exact: exactMatch{match{rule: rule, err: err, path: path, operation: q.Operation.Name}}}
	for _, spelling := range spellings {
		for _, x := range c.earlierRules(q, spelling, loose, rule) {
			x.path = path
			m.added = append(m.added, addedMatch{x, c.whyAdded(x.rule, q, path)})
		}
	}
	m.added = slices.Concat(m.added, c.continuingRules(q, m.exact, spellings, loose), c.passedBudgets(q, m.exact))
	m.success = c.successRules(q, m.exact, spellings)
	return m
}

// whyBudgetAdds is the reason for adding a rule whose budget does not take a call.
const whyBudgetAdds = "its budget does not take the call, but its restrictions apply"

// passedBudgets returns the rules before the exact one that match a call except for their budget. A call that needs
// approval, as during a freeze, must not lose their restrictions.
func (c *Config) passedBudgets(q *cel.Input, exact exactMatch) (out []addedMatch) {
	for _, r := range c.rules.strictBudgets {
		if r.rule >= exact.rule || !r.match.concerns(Caller{Name: q.Caller}, q.Call) {
			continue
		}
		if yes, _ := r.matches(q, exact.path, false); yes { // an allow rule has no error
			out = append(out, addedMatch{match{rule: r.rule, path: exact.path, operation: q.Operation.Name}, whyBudgetAdds})
		}
	}
	return out
}

// continuingRules returns the rules with continue that come before the exact rule, and match the call as it is written
// or in one of the other spellings.
func (c *Config) continuingRules(q *cel.Input, exact exactMatch, spellings [][]string, loose bool) (out []addedMatch) {
	for _, r := range c.rules.continuing {
		if exact.rule >= 0 && r.rule > exact.rule {
			break
		}
		if !r.match.concerns(Caller{Name: q.Caller}, q.Call) {
			continue
		}
		yes, err := r.matches(q, exact.path, false)
		why := whyContinues
		for i := 0; i < len(spellings) && !yes && err == nil; i++ {
			yes, err = r.matches(q, spellings[i], loose)
			why = ""
		}
		if why == "" && (yes || err != nil) {
			why = c.whyAdded(r.rule, q, exact.path)
		}
		if yes || err != nil {
			out = append(out, addedMatch{match{rule: r.rule, err: err, path: exact.path, operation: q.Operation.Name}, why})
		}
	}
	return out
}

// earlierRules returns the rules before the exact one that ask about or deny a spelling of the path. The search ends at
// a rule that allows this very spelling.
func (c *Config) earlierRules(q *cel.Input, path []string, loose bool, exact int) (out []match) {
	for i, err := c.rules.first(q, path, loose, 0); i >= 0 && i < exact; i, err = c.rules.first(q, path, loose, i+1) {
		if c.Rules[i].Action == approvals.ActionAllow {
			break
		}
		// A server that reads the path as rule i spells it would get the first rule for that spelling.
		spelled := c.rules.paths[i].Respell(c.conditionSpelling(i, q, path))
		if !slices.ContainsFunc(out, func(x match) bool { return c.matchesExactly(x.rule, q, spelled) }) {
			out = append(out, match{rule: i, err: err, operation: q.Operation.Name})
		}
	}
	return out
}

// conditionSpelling returns the spelling of a path for which the condition of rule i is true, or else the path.
func (c *Config) conditionSpelling(i int, q *cel.Input, path []string) []string {
	if when := c.rules.when[i]; when != nil && when.TestsPath() {
		path, _, _ = when.EvalLoosely(q, i, &c.rules.paths[i], path)
	}
	return path
}

// matchesExactly reports whether rule i matches a call's operation and a path, and its condition is true.
func (c *Config) matchesExactly(i int, q *cel.Input, path []string) bool {
	return c.Rules[i].Match.matchesOperation(&q.Operation, false) && c.matchesPath(i, q, path)
}

// matchesPath reports whether rule i matches a path exactly, and its condition is true.
func (c *Config) matchesPath(i int, q *cel.Input, path []string) bool {
	template, when := &c.rules.paths[i], c.rules.when[i]
	if when == nil || !template.Matches(path) {
		return template.Matches(path)
	}
	yes, _ := when.Eval(q, i, template, path)
	return yes
}

// whyAdded says why rule i applies to a call that it does not match exactly.
func (c *Config) whyAdded(i int, q *cel.Input, path []string) string {
	shorter, _ := urlpath.TrimSlash(path)
	switch {
	case !c.Rules[i].Match.matchesOperation(&q.Operation, false):
		return c.Rules[i].Match.whyLoosely(&q.Operation)
	case c.matchesPath(i, q, shorter):
		return "it matches without the trailing slash, which many servers ignore"
	case c.matchesPath(i, q, append(slices.Clone(path), "")):
		return "it matches with a trailing slash, which many servers ignore"
	case c.rules.paths[i].DiffersInFormat(shorter), urlpath.OtherFormat(shorter, c.conditionSpelling(i, q, shorter)):
		return "it matches except for a format suffix such as .json, which many servers ignore"
	}
	return "it matches except for upper and lower case, which some servers ignore"
}
