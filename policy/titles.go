package policy

import (
	"slices"

	"countersign/approvals"
)

// ShowsTitleIn reports whether a ticket's title may appear in a channel, outside its own card. The ticket must include its call.
//
// A title may appear where the card is posted. The channels for alerts and for broken glass also get the title of a card in
// the default channel. A call that asks no one has no card, so only sensitive hides its title.
func (c *wholeConfig) ShowsTitleIn(t approvals.Ticket, channel string) bool {
	plan, known := c.planOfTitle(t)
	if !known || plan.Sensitive || t.Plan.Sensitive {
		return false
	}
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
