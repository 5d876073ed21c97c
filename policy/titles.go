package policy

import (
	"slices"

	"countersign/approvals"
)

// ShowsTitleIn reports whether a ticket's title may appear in a channel, outside its own card. The ticket must include its call.
//
// A title may appear where the card is posted. The channels for alerts and for broken glass also get the title of a card in
// the default channel. A call that asks no one has no card, so only sensitive hides its title.
func (c *Config) ShowsTitleIn(t approvals.Ticket, channel string) bool {
	plan, known := c.planOfTitle(t)
	if !known || plan.Sensitive || t.Plan.Sensitive {
		return false
	}
	return c.planShowsTitleIn(plan, channel)
}

// planShowsTitleIn is [Config.ShowsTitleIn] for a plan that is not sensitive.
func (c *Config) planShowsTitleIn(plan approvals.Plan, channel string) bool {
	hasCard := func(s approvals.Stage) bool { return s.Channel == channel }
	hasOwnPlace := func(s approvals.Stage) bool {
		return s.Channel == "" || !slices.Contains([]string{c.Slack.Channel, c.Slack.AlertChannel}, s.Channel)
	}
	oversees := channel == c.Slack.AlertChannel || slices.Contains(plan.BreakGlass.Channels(), channel)
	switch {
	case len(plan.Stages) == 0, slices.ContainsFunc(plan.Stages, hasCard):
		return true
	case oversees:
		return !slices.ContainsFunc(plan.Stages, hasOwnPlace)
	}
	return false
}

// planOfTitle returns the plan that decides where a ticket's title may appear. For a call within a budget, that is the plan
// beyond the budget. No ticket stores it, so it is known only while the configuration is the one of the submit.
func (c *Config) planOfTitle(t approvals.Ticket) (_ approvals.Plan, known bool) {
	switch {
	case !t.ShreddedAt.IsZero():
		return approvals.Plan{}, false
	case t.Plan.Budget == nil:
		return t.Plan, true
	}
	caller, exists := c.Caller(t.Caller)
	if !exists || t.Plan.PolicyDigest != c.Digest {
		return approvals.Plan{}, false
	}
	return c.planAt(caller, t.OnBehalfOf, t.Call, t.CreatedAt, t.NotBefore), true
}

// ShowsTitleBeside reports whether the title of the ticket other may appear on the cards that t has in some of its stages.
// other must include its call.
func (c *Config) ShowsTitleBeside(other, t approvals.Ticket, stages []approvals.Stage) bool {
	plan, known := c.planOfTitle(other)
	if !known || plan.Sensitive || other.Plan.Sensitive || other.Caller != t.Caller {
		return false
	}
	other.Plan.Stages, other.Plan.BreakGlass = plan.Stages, plan.BreakGlass
	for _, stage := range stages {
		sameFallback := slices.ContainsFunc(plan.Stages, func(s approvals.Stage) bool { return s.Fallback == stage.Fallback })
		switch {
		case len(plan.Stages) == 0:
		case stage.Channel == "":
			if !c.AsksAllOf(other, t) {
				return false
			}
		case !c.planShowsTitleIn(plan, stage.Channel):
			return false
		case stage.Fallback != "" && !sameFallback && !c.planShowsTitleIn(plan, stage.Fallback):
			return false
		}
	}
	return true
}

// AsksAllOf reports whether the ticket other asks everyone whom t asks. The approvers of t can then open it.
func (*Config) AsksAllOf(other, t approvals.Ticket) bool {
	otherManager := t.Plan.AsksManager() && other.OnBehalfOf != t.OnBehalfOf
	return !otherManager && includes(other.Plan.Asks(), t.Plan.Asks())
}
