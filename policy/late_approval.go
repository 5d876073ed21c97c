package policy

import (
	"cmp"
	"slices"
	"time"

	"countersign/approvals"
)

// The values of late_approval.
const (
	LateSend     = "send"
	LateOnRepeat = "on_repeat"
)

// DefaultRepeatWithin is how long an approved call waits for its repeat, unless its rule sets execute_within. It leaves a
// person time to come back and run the command again.
const DefaultRepeatWithin = 4 * time.Hour

// WithLateApproval returns the plan of a held request. unset is the late_approval that applies if neither the rule nor the
// upstream has one. Only the request knows that it is held, so [Config.Plan] does not set [approvals.Plan.OnRepeat].
func (c *Config) WithLateApproval(plan approvals.Plan, upstream Upstream, unset string) approvals.Plan {
	late := cmp.Or(upstream.LateApproval, unset)
	if plan.Action != approvals.ActionApprove {
		plan.OnRepeat = plan.Action == approvals.ActionAllow && late == LateOnRepeat
		return plan
	}
	rules := c.rulesOf(plan)
	plan.OnRepeat = slices.ContainsFunc(rules, func(r Rule) bool {
		return r.Action == approvals.ActionApprove && cmp.Or(r.LateApproval, late) == LateOnRepeat
	})
	if plan.OnRepeat {
		plan.ExecuteWithin = repeatWithin(plan.Action, rules)
	}
	return plan
}

// repeatWithin returns the shortest [Rule.RepeatWithin] of the rules that have a plan's action.
func repeatWithin(action approvals.Action, rules []Rule) (within time.Duration) {
	for _, r := range rules {
		if r.Action == action {
			within = shorter(within, r.RepeatWithin())
		}
	}
	return cmp.Or(within, DefaultRepeatWithin)
}

// RepeatWithin is the rule's execute_within for a call under on_repeat. It is zero if the rule leaves that time to others.
func (r Rule) RepeatWithin() time.Duration {
	switch {
	case !r.omitsExecuteWithin:
		return r.ExecuteWithin
	case r.Continue:
		return 0
	}
	return DefaultRepeatWithin
}
