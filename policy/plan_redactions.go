package policy

import (
	"slices"

	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
	"countersign/policy/internal/cel"
	"countersign/policy/internal/urlpath"
)

// WithRedactions returns a plan that also hides what the rules that nearly decided its call would hide. A secret stays a
// secret if the call is denied, if a budget is used up, or if its path is spelled in a way that an allow rule refuses.
func (c *Config) WithRedactions(plan approvals.Plan, caller Caller, call approvals.Call) approvals.Plan {
	denied := plan.Action == approvals.ActionDeny
	var q *cel.Input
	var path []string
	for i := range c.Rules {
		r := &c.Rules[i]
		if r.Name == plan.Rule && !denied {
			break // later rules were never meant for this call
		}
		mayHide := len(r.Redact) > 0 && (denied || r.Action == approvals.ActionAllow)
		if !mayHide || !r.Match.concerns(caller, call) {
			continue
		}
		if q == nil {
			q = &cel.Input{Call: c.asSent(call)}
			q.Operation, path = c.describe(q.Call, q.Reading()), urlpath.Segments(call.Path)
		}
		template := c.rules.paths[i]
		shorter, _ := urlpath.TrimSlash(path)
		fits := template.Fits(path, true) || template.Fits(shorter, true)
		nearly := denied || r.Budget != nil || !template.Matches(path)
		if fits && nearly && r.Match.matchesOperation(&q.Operation, true) {
			plan.Redact = redactions([]Rule{{Redact: plan.Redact}, *r})
		}
	}
	return plan
}

// concerns reports whether a match fits a call's caller, upstream, method and tool.
func (m Match) concerns(caller Caller, call approvals.Call) bool {
	return (m.Upstream == "" || m.Upstream == call.Upstream) &&
		(len(m.Methods) == 0 || slices.Contains(m.Methods, call.Method)) &&
		(len(m.Callers) == 0 || slices.Contains(m.Callers, caller.Name)) &&
		matchesTool(m.Tools, toolcall.Name(call))
}
