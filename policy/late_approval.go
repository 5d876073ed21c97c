package policy

import (
	"cmp"
	"slices"

	"countersign/approvals"
	"countersign/policy/internal/yamlfile"
)

// The values of late_approval.
const (
	lateSend     = "send"
	lateOnRepeat = "on_repeat"
)

// OnRepeat reports whether late_approval is on_repeat for a call that needs approval. It applies only to held requests,
// so [Config.Plan] does not set [approvals.Plan.OnRepeat].
func (c *Config) OnRepeat(upstream string, plan approvals.Plan) bool {
	u, _ := c.Upstream(upstream)
	return plan.Action == approvals.ActionApprove && slices.ContainsFunc(c.rulesOf(plan), func(r Rule) bool {
		return r.Action == approvals.ActionApprove && cmp.Or(r.LateApproval, u.LateApproval) == lateOnRepeat
	})
}

// holdsRequests reports whether clients can wait for this upstream's approvals without following a ticket.
func (u Upstream) holdsRequests() bool {
	return u.Preset != "" || u.MCP != nil || u.Protocol == ProtocolMCP
}

// checkLateApproval warns if on_repeat is set for an upstream whose requests are never held.
func (d *decoder) checkLateApproval() {
	for _, u := range d.draft.upstreams {
		warn := func(at yamlfile.Pos) {
			d.Warn(at, "add a preset, such as preset: generic", "late_approval has no effect: requests to the upstream %q get a ticket and are not held", u.Name)
		}
		if u.holdsRequests() {
			continue
		}
		if u.LateApproval == lateOnRepeat {
			warn(u.at)
		}
		for _, r := range d.draft.rules {
			if r.LateApproval == lateOnRepeat && r.Match.Upstream == u.Name {
				warn(r.at)
			}
		}
	}
}
