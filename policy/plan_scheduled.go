package policy

import (
	"fmt"
	"slices"
	"time"

	"countersign/approvals"
)

// PlanAt is [Config.Plan] for a call that is sent no earlier than notBefore. When notBefore is later
// than now, conditions are evaluated at both times. If they select different rules or actions the
// call is denied, so that a daytime rule cannot approve a call that runs at night. A rule with continue
// adds its stages if it matches at either time. Working hours and everything else use now.
func (c *Config) PlanAt(caller Caller, onBehalfOf string, call approvals.Call, now, notBefore time.Time) approvals.Plan {
	return denyUnapprovable(c.planAt(caller, onBehalfOf, call, now, notBefore), call)
}

// planAt is [Config.PlanAt] for a call that may already have its approvals. A redaction that was added since does not
// deny it.
func (c *Config) planAt(caller Caller, onBehalfOf string, call approvals.Call, now, notBefore time.Time) approvals.Plan {
	if !notBefore.After(now) {
		return c.plan(caller, c.input(caller, onBehalfOf, call, now))
	}
	plan := c.alsoAt(notBefore).plan(caller, c.input(caller, onBehalfOf, call, now))
	then := c.alsoAt(now).plan(caller, c.input(caller, onBehalfOf, call, notBefore))
	sameRules := exactRuleOf(then) == exactRuleOf(plan) && slices.Equal(sorted(then.Rules), sorted(plan.Rules))
	if sameRules && then.Action == plan.Action && (then.Rule == plan.Rule || plan.Addition != nil) {
		if upstream, _ := c.Upstream(call.Upstream); plan.Action == approvals.ActionAllow {
			return upstream.withRetryOn(plan) // no one waits for the call who could repeat it
		}
		return plan
	}
	plan.Reason = fmt.Sprintf("the policy says something else at not_before: %s now, %s then; submit the call closer to that time",
		c.decider(plan), c.decider(then))
	plan.Action, plan.Stages, plan.BreakGlass, plan.Grants = approvals.ActionDeny, nil, nil, nil
	return plan
}

// decider describes what decided a plan, for a message.
func (c *Config) decider(plan approvals.Plan) string {
	if plan.Rule == "" {
		return "no rule"
	}
	if plan.Action != approvals.ActionDeny && len(plan.Rules) > 1 {
		return fmt.Sprintf("rules %q", plan.Rules)
	}
	for _, r := range c.Rules {
		if r.Name == plan.Rule && r.Action != plan.Action {
			return fmt.Sprintf("an error in the condition of rule %q", plan.Rule)
		}
	}
	return fmt.Sprintf("rule %q", plan.Rule)
}
