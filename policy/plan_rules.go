package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/internal/text/plural"
	"countersign/policy/cel"
)

// This file turns the rules of a call into its plan. What restricts comes from all of them. What permits must hold for
// all of them. What describes comes from the exact rule.

// maxAddedShown bounds the added rules that a plan's reason explains.
const maxAddedShown = 3

// applyRules fills a plan from the rules of a call. The plan is named after the rule that denies the call. Otherwise it
// is named after the exact rule, unless that allows the call and another rule asks.
func (c *Config) applyRules(plan *approvals.Plan, m ruleMatch, q *cel.Input) {
	asking := c.asking(m)
	switch denial, denied := c.denial(m); {
	case denied:
		c.deny(plan, denial, q)
	case len(asking) == 0:
		c.fillFrom(plan, c.Rules[m.exact.rule], q.Now)
	default:
		c.ask(plan, m, asking, q)
	}
	if len(m.added) == 0 {
		return
	}
	rules := c.rulesIn(m)
	if len(rules) < 2 && plan.Rule != "" {
		return
	}
	for _, r := range rules {
		plan.Rules = append(plan.Rules, r.Name)
		plan.Sensitive = plan.Sensitive || r.Sensitive
		if plan.Action == approvals.ActionAllow && r.Action == approvals.ActionAllow {
			plan.ExecuteWithin = min(plan.ExecuteWithin, r.ExecuteWithin)
			if r.Budget == nil { // a budget announces only the calls that it takes
				plan.Announce = cmp.Or(plan.Announce, r.Announce)
			}
		}
	}
}

func (c *Config) deny(plan *approvals.Plan, denial match, q *cel.Input) {
	switch {
	case denial.unreadable:
		plan.Reason = badPath
	case denial.rule < 0 && denial.rerouted:
		plan.Reason = "a server may read the path as " + shownPath(denial.path) + ", and no rule matches that"
	case denial.rule < 0:
		plan.Reason = noRule
	default:
		c.fillFrom(plan, c.Rules[denial.rule], q.Now)
	}
	if denial.err != nil {
		plan.Action, plan.Stages, plan.BreakGlass = approvals.ActionDeny, nil, nil
		plan.Reason = fmt.Sprintf("the condition of rule %q cannot be evaluated: %s", plan.Rule, c.rules.when[denial.rule].Describe(denial.err))
	}
}

// ask fills the plan of a call that needs the approvals of some rules.
func (c *Config) ask(plan *approvals.Plan, m ruleMatch, asking []match, q *cel.Input) {
	var rules []Rule
	for _, x := range asking {
		rules = append(rules, c.Rules[x.rule])
	}
	combined := c.combine(rules, c.Rules[m.exact.rule], plan.Excluded, q.OnBehalfOf)
	combined.Success, combined.SuccessWhen = c.Rules[m.exact.rule].Success, c.Rules[m.exact.rule].SuccessWhen
	c.fillFrom(plan, combined, q.Now)
	if len(plan.Stages) > maxStages {
		plan.Action, plan.Stages, plan.BreakGlass = approvals.ActionDeny, nil, nil
		plan.Reason = fmt.Sprintf("the rules that apply to this call together have more than %d stages; "+
			"write it so that fewer rules match it, or tell an operator", maxStages)
		return
	}
	c.noteAdded(plan, m, asking)
	plan.Preview = c.previewRequest(m.exact, q.Call)
}

// noteAdded records which rules ask besides the exact one, and tells approvers why.
func (c *Config) noteAdded(plan *approvals.Plan, m ruleMatch, asking []match) {
	var sentences, continued []string
	var addition approvals.Addition
	for _, x := range asking {
		if x.rule == m.exact.rule {
			continue
		}
		r, why := c.Rules[x.rule], c.whyRuleAdded(m, x.rule)
		plan.Added, sentences = append(plan.Added, r.Name), append(sentences, why)
		if r.Continue {
			addition.Rules, continued = append(addition.Rules, r.Name), append(continued, why)
			addition.Stated = addition.Stated || r.Reason != ""
		}
	}
	if continued != nil {
		addition.Why = approvals.Mend(strings.Join(continued, " "), maxReason)
		plan.Addition = &addition
	}
	if more := len(sentences) - maxAddedShown; more > 0 {
		sentences = append(sentences[:maxAddedShown], plural.Count(more, "more rule was", "more rules were")+" added.")
	}
	if exact := c.Rules[m.exact.rule]; exact.Action == approvals.ActionAllow {
		sentences = append(sentences, fmt.Sprintf("Rule %q alone would allow the call.", exact.Name))
	}
	plan.Reason = approvals.Mend(strings.Join(sentences, " "), maxReason)
}

// whyRuleAdded says in one sentence why a call has rule i besides its exact rule. The rule's own reason comes first.
func (c *Config) whyRuleAdded(m ruleMatch, i int) string {
	at := slices.IndexFunc(m.added, func(a addedMatch) bool { return a.rule == i })
	why := cmp.Or(c.Rules[i].Reason, m.added[at].why)
	return fmt.Sprintf("Rule %q was added: %s.", c.Rules[i].Name, strings.TrimSuffix(why, "."))
}

// namesAddedRule reports whether a plan is named after an added rule. A plan from before [approvals.Plan.Added]
// counts if it has any added rule.
func namesAddedRule(plan approvals.Plan) bool {
	if plan.Added == nil {
		return outcome.Of("", plan.Reason) == outcome.RuleAdded
	}
	return slices.Contains(plan.Added, plan.Rule)
}

// rulesOf returns the rules of a plan that this configuration has just made.
func (c *Config) rulesOf(plan approvals.Plan) (out []Rule) {
	for i := range c.Rules {
		if name := c.Rules[i].Name; name == plan.Rule || slices.Contains(plan.Rules, name) {
			out = append(out, c.Rules[i])
		}
	}
	return out
}

// exactRuleOf names the exact rule of a plan that this configuration has just made.
func exactRuleOf(plan approvals.Plan) string {
	if len(plan.Rules) > 0 {
		return plan.Rules[0]
	}
	return plan.Rule
}
