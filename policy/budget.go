package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
	"countersign/policy/cel"
	"countersign/policy/phrase"
	"countersign/policy/urlpath"
)

// Budget limits what an allow rule lets each caller do within a rolling window.
type Budget struct {
	// Sum is a CEL expression that gives a call's amount. If it is "", the budget counts calls.
	Sum string `json:",omitempty"`
	// Max is the largest total or number of calls, as a decimal number.
	Max string
	Per time.Duration

	sum *cel.Sum
}

// amount returns what a call adds to the budget.
func (b *Budget) amount(q *cel.Input, route *urlpath.Template, path []string) (string, error) {
	if b.sum == nil {
		return "1", nil
	}
	return b.sum.Amount(q, route, path)
}

// withinBudget reports whether a call that otherwise matches a route is within the route's budget.
func (r *route) withinBudget(q *cel.Input, path []string) bool {
	if q.WithinBudget == nil {
		return false
	}
	amount, err := r.budget.amount(q, &r.path, path)
	return err == nil && q.WithinBudget(r.rule, amount)
}

// BudgetPlans returns the plans of the rules with a budget that match a call before the rule of [Config.PlanAt], in
// order. The call gets the first of them whose budget covers it; see [approvals.ChooseBudget]. A scheduled call has
// none, because many windows' worth of calls could otherwise be sent at one moment. The plan of a write has the upstream's
// retry_on.
func (c *Config) BudgetPlans(caller Caller, onBehalfOf string, call approvals.Call, now, notBefore time.Time) []approvals.Plan {
	if !c.rules.budgets || notBefore.After(now) {
		return nil
	}
	q := c.input(caller, onBehalfOf, call, now)
	q.CacheResults()
	amounts := make(map[int]string)
	q.WithinBudget = func(rule int, amount string) bool {
		if smaller := (approvals.Budget{Amount: amount, Max: amounts[rule]}).Covers("0"); !smaller {
			amounts[rule] = amount // of all readings, the largest amount counts
		}
		return false
	}
	c.plan(caller, q)
	// Each rule is tried alone. Otherwise one that matches only another spelling of the path could hide a stricter rule.
	var out []approvals.Plan
	for _, i := range slices.Sorted(maps.Keys(amounts)) {
		q.WithinBudget = func(rule int, _ string) bool { return rule == i }
		if plan, r := c.plan(caller, q), c.Rules[i]; plan.Rule == r.Name && plan.Action == approvals.ActionAllow {
			plan.Budget = &approvals.Budget{Rule: r.Name, Sum: r.Budget.Sum, Max: r.Budget.Max, Per: r.Budget.Per, Amount: amounts[i]}
			if upstream, _ := c.Upstream(call.Upstream); !q.Operation.Reads && !httpmethod.Reads(call.Method) {
				plan = upstream.withRetryOn(plan)
			}
			out = append(out, c.WithRedactions(plan, caller, call))
		}
	}
	return out
}

// WithBudgetsUsed returns a copy of the configuration whose explanations assume that the caller has used these
// amounts, by rule. Other budgets count as unused. It fails for a rule without a budget, and for an invalid amount.
func (c *Config) WithBudgetsUsed(used map[string]string) (*Config, error) {
	for _, name := range phrase.SortedKeys(used) {
		if !slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Name == name && r.Budget != nil }) {
			return nil, fmt.Errorf("there is no rule %q with a budget", phrase.Shorten(name))
		}
		if (approvals.Budget{Amount: used[name]}).Add("0") == "" {
			return nil, fmt.Errorf("the amount for rule %q must be a number such as 4500 or 19.99", name)
		}
	}
	out := *c
	out.budgetsUsed = used
	return &out, nil
}

func (c *Config) assumedUse(b approvals.Budget) string { return cmp.Or(c.budgetsUsed[b.Rule], "0") }

// explainBudgets returns the plan of a call under the assumed use of budgets. It makes q match the chosen rule.
func (c *Config) explainBudgets(caller Caller, q *cel.Input, notBefore time.Time) (plan approvals.Plan, budgeted []approvals.Plan) {
	if !c.onlyServesForms(caller) {
		budgeted = c.BudgetPlans(caller, q.OnBehalfOf, q.Call, q.Now, notBefore)
	}
	plan = approvals.ChooseBudget(budgeted, c.plan(caller, q), c.assumedUse)
	q.WithinBudget = func(rule int, _ string) bool { return c.Rules[rule].Name == plan.Rule }
	return plan, budgeted
}

// servesForms reports whether a form submits its calls as a caller.
func (c *Config) servesForms(caller Caller) bool {
	return slices.ContainsFunc(c.Forms, func(f Form) bool { return f.Caller == caller.Name })
}

// onlyServesForms reports whether every call of a caller comes from a form, because it has no credentials.
func (c *Config) onlyServesForms(caller Caller) bool {
	return len(caller.Keys) == 0 && len(caller.Logins) == 0 && c.servesForms(caller)
}

// explainSummary returns the summary that a ticket with this plan would get.
func (c *Config) explainSummary(plan approvals.Plan, caller Caller, s approvals.Submission, now time.Time) *approvals.Summary {
	plan = c.WithRedactions(plan, caller, s.Call)
	if plan.Budget == nil {
		return c.Summarize(plan, s, now)
	}
	next := c.WithRedactions(c.Plan(caller, s.OnBehalfOf, s.Call, now), caller, s.Call)
	return c.BudgetSummary(plan, next, s, now)
}

// describeBudgets adds the state of each budget to the steps of its rule. The figures go in Step.Condition, so that
// only people who may read the policy see them. chosen is the rule that decides the call.
func (c *Config) describeBudgets(steps []Step, caller Caller, budgeted []approvals.Plan, chosen string) {
	for _, plan := range budgeted {
		i := slices.IndexFunc(steps, func(s Step) bool { return s.Rule == plan.Rule })
		if i < 0 {
			continue
		}
		b := *plan.Budget
		switch {
		case !steps[i].Matched:
			steps[i].Why = "the call would exceed the budget"
		case plan.Rule == chosen:
			steps[i].Why = "it matches, and the call is within the budget"
			if c.servesForms(caller) {
				steps[i].Why += "; but " + whyFormSkipsBudget
			}
		}
		steps[i].Condition = fmt.Sprintf("the limit is %s, %s is used, and this call adds %s", b, c.assumedUse(b), b.Amount)
	}
}

const whyFormSkipsBudget = "a budget never covers a form's call"

// whyNoMatch explains a rule whose match and condition hold, but which does not decide the call.
func (c *Config) whyNoMatch(i int, q *cel.Input, path []string) (why, condition string) {
	b := c.Rules[i].Budget
	if b == nil {
		return "it does not match this path", ""
	}
	if _, err := b.amount(q, &c.rules.paths[i], path); err != nil {
		_, words := b.sum.SplitError(err)
		return "the budget cannot count this call (" + words + ")", phrase.OneLine(b.Sum)
	}
	if q.OfForm {
		return whyFormSkipsBudget, ""
	}
	return "its budget covers neither a call with not_before nor an ambiguous path", ""
}
