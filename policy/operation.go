package policy

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/preset"
	"countersign/internal/call/request"
	"countersign/internal/text/shorten"
	"countersign/policy/urlpath"
)

// api identifies the upstream's API for its preset. An AWS upstream that Countersign does not sign for is recognised by
// its host, or else by its name.
func (u Upstream) api() preset.API {
	out := preset.API{Preset: u.Preset, BaseURL: u.BaseURL}
	switch {
	case u.Preset != "aws":
	case u.Auth != nil && u.Auth.AWS != nil:
		out.Service = strings.ToLower(u.Auth.AWS.Service)
	case u.BaseURL != nil:
		endpoint, _ := preset.ParseAWSHost(u.BaseURL.Hostname())
		if out.Service = strings.ToLower(endpoint.Service); out.Service == "" && preset.IsAWSService(u.Name) {
			out.Service = u.Name
		}
	}
	return out
}

// operation returns what a call does. A tool call is an unknown operation.
func (c *Config) operation(call approvals.Call) preset.Operation {
	call = c.asSent(call)
	return c.describe(call, request.Read(call))
}

// describe is [Config.operation] for a call as it is sent, and its reading.
func (c *Config) describe(call approvals.Call, r *request.Reading) preset.Operation {
	u, known := c.Upstream(call.Upstream)
	if !known || u.Protocol == ProtocolMCP {
		return preset.Operation{}
	}
	return u.api().Describe(call, urlpath.Segments(call.Path), r)
}

// Reads reports whether a call is known to change nothing. Rules match it as reads: true.
func (c *Config) Reads(call approvals.Call) bool {
	return c.operation(call).Reads
}

// ResultIsSecret reports whether a ticket's response can repeat a value that is hidden from people. Only the caller may read
// it. The ticket must include its call.
func (c *Config) ResultIsSecret(t approvals.Ticket) bool {
	inPreview := t.Plan.Preview != nil && slices.ContainsFunc(t.Plan.Redact, func(rule string) bool { return strings.HasPrefix(rule, "preview") })
	return inPreview || c.presetHidesResult(t.Call) || (len(t.Plan.Redact) > 0 && display.Mask(t).RedactsAny())
}

// presetHidesResult reports whether the response to a call can hold a secret that the preset knows of.
func (c *Config) presetHidesResult(call approvals.Call) bool {
	return len(c.operation(call).Redact) > 0
}

const notApprovable = "no one could approve this call: its rule redacts parts of the body, and they cannot be located in it; " +
	"send the body as JSON or as a form"

// denyUnapprovable denies a call that would wait for an approval that no one can give.
func denyUnapprovable(plan approvals.Plan, call approvals.Call) approvals.Plan {
	if plan.Action != approvals.ActionApprove || len(plan.Redact) == 0 {
		return plan
	}
	if _, complete := display.NewRedaction(plan.Redact).Call(call); !complete {
		plan.Action, plan.Reason = approvals.ActionDeny, notApprovable
		plan.Stages, plan.BreakGlass, plan.Grants, plan.Preview = nil, nil, nil, nil
	}
	return plan
}

// operationSummary describes a call that waits for approval under a rule without a summary. It returns nil if the
// preset has no title for it. It leaves out the values that the rules redact.
func (c *Config) operationSummary(plan approvals.Plan, call approvals.Call) *approvals.Summary {
	if plan.Action != approvals.ActionApprove {
		return nil
	}
	rules := c.rulesOf(plan)
	if len(rules) == 0 {
		return nil
	}
	op := c.operation(call)
	if op.Action == "" {
		return nil
	}
	// The preset's details are made to stand beside what it hides itself.
	byRules := slices.DeleteFunc(slices.Clone(plan.Redact), func(rule string) bool { return slices.Contains(op.Redact, rule) })
	hidden := display.NewRedaction(union(byRules, redactions(rules)))
	shown := func(d preset.Detail) bool { return d.Value != "" && !hidden.Hides(d.Field) }
	title := []string{op.Action}
	if shown(op.Object) {
		title = append(title, op.Object.Label, shorten.Runes(op.Object.Value, maxTitleValue))
	}
	if op.Place != "" {
		title = append(title, "in", op.Place)
	}
	title = slices.DeleteFunc(title, func(word string) bool { return word == "" })
	out := &approvals.Summary{Title: shorten.Runes(strings.ToValidUTF8(strings.Join(title, " "), "\uFFFD"), maxTitle), Redactions: len(plan.Redact)}
	for _, d := range op.Details {
		if shown(d) {
			out.Fields = append(out.Fields, approvals.SummaryField{Label: d.Label, Value: shorten.Runes(strings.ToValidUTF8(d.Value, "\uFFFD"), maxFieldValue)})
		}
	}
	return out
}
