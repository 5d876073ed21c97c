package policy

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/preset"
	"countersign/internal/mcp/toolcall"
	"countersign/policy/cel"
	"countersign/policy/urlpath"
)

// This file works out what people may not see of a call. Package display applies the result.

// redact sets a plan's redactions: those of all the call's rules, and those of the preset or the guess.
func (c *Config) redact(plan *approvals.Plan, rules []Rule, q *cel.Input) {
	plan.Redact = union(redactions(rules), q.Operation.Redact)
	if p := plan.Preview; p != nil && len(q.Operation.Redact) == 0 {
		plan.Redact = union(plan.Redact, c.secretsAt(q.Call.Upstream, p.Path))
	}
	if u, _ := c.Upstream(q.Call.Upstream); preset.Unknown(u.Preset) {
		plan.Redact = display.WithGuess(plan.Redact, q.Call)
	}
}

// secretsAt returns what the preset hides in any object at a path.
func (c *Config) secretsAt(upstream, path string) (out []string) {
	for _, rule := range c.operation(approvals.Call{Upstream: upstream, Method: "GET", Path: path}).Redact {
		out = append(out, "preview"+strings.TrimPrefix(rule, "body"))
	}
	return out
}

// previewRedaction returns what is hidden in the object that a ticket's preview has read.
func (c *Config) previewRedaction(t approvals.Ticket, object []byte) display.Redaction {
	u, known := c.Upstream(t.Call.Upstream)
	if !known || t.Plan.Preview == nil {
		return display.NewRedaction(t.Plan.Redact)
	}
	path := t.Plan.Preview.Path
	byPreset := slices.Concat(c.secretsAt(u.Name, path), u.api().PreviewSecrets(urlpath.Segments(path), object))
	if preset.Unknown(u.Preset) {
		byPreset = []string{display.Guessed}
	}
	return display.NewRedaction(slices.Concat(t.Plan.Redact, byPreset))
}

// WithRedactions returns a plan that also hides what the rules that nearly decided its call would hide. A secret stays a
// secret if the call is denied, if a budget is used up, or if its path is spelled in a way that an allow rule refuses.
func (c *Config) WithRedactions(plan approvals.Plan, caller Caller, call approvals.Call) approvals.Plan {
	denied := plan.Action == approvals.ActionDeny
	var q *cel.Input
	var path []string
	for i := range c.Rules {
		r := &c.Rules[i]
		if r.Name == exactRuleOf(plan) && !denied {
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
			plan.Redact = union(plan.Redact, r.Redact)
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

// redactions returns what any of the rules redacts.
func redactions(rules []Rule) (out []string) {
	for _, r := range rules {
		out = union(out, r.Redact)
	}
	return out
}

// union returns a list with the items of another that it lacks. It changes neither.
func union(list, more []string) []string {
	list = slices.Clip(list)
	for _, item := range more {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}
