package policy

import (
	"fmt"
	"time"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

// ExplainSubmit is [Config.Explain] plus the checks that the service makes on a submit. A call that the service would
// refuse without opening a ticket is denied, with the cause in Problem and no steps. notBefore is zero for a call that
// is not scheduled.
func (c *Config) ExplainSubmit(caller Caller, onBehalfOf string, call approvals.Call, now, notBefore time.Time) Explanation {
	if why := c.refusal(call); why != "" {
		return Explanation{Steps: []Step{}, Plan: c.refusedPlan(why), Stages: []StageExplanation{}, Problem: why}
	}
	out := c.explain(caller, onBehalfOf, call, now, notBefore, false)
	if c.onlyServesForms(caller) && out.Plan.Action == approvals.ActionAllow {
		out.Problem = "the caller only serves forms, and a form's call is refused unless a rule asks approvers"
	}
	if notBefore.After(now) {
		if plan := c.PlanAt(caller, onBehalfOf, call, now, notBefore); plan.Action == approvals.ActionDeny {
			return Explanation{Steps: out.Steps, Plan: plan, Stages: []StageExplanation{}}
		}
	}
	return out
}

// refusal says why the service refuses a call before it evaluates a rule, or returns "".
func (c *Config) refusal(call approvals.Call) string {
	upstream, known := c.Upstream(call.Upstream)
	if !known {
		return "" // the plan denies it
	}
	if why := upstream.wrongProtocol(call); why != "" {
		return why
	}
	if upstream.Protocol == ProtocolMCP {
		call.Headers = nil // they are not the caller's
	}
	if problems := callcheck.Call(call, upstream.Allowlist()); len(problems) > 0 {
		return problems[0].String()
	}
	if limit := upstream.MaxBody; limit > 0 && int64(len(call.Body)) > limit {
		return fmt.Sprintf("the body is larger than the upstream's max_body, which is %d bytes", limit)
	}
	if limit := c.Server.MaxBody; limit > 0 && upstream.MaxBody == 0 && int64(len(call.Body)) > limit {
		return fmt.Sprintf("the body is larger than server.max_body, which is %d bytes", limit)
	}
	return ""
}

func (c *Config) refusedPlan(why string) approvals.Plan {
	return approvals.Plan{Action: approvals.ActionDeny, Reason: why, PolicyDigest: c.Digest}
}

// Allowlist says which headers and paths callers may send to the upstream.
func (u Upstream) Allowlist() callcheck.Allowlist {
	out := callcheck.Allowlist{Names: u.RequestHeaders, Ignored: u.IgnoreHeaders, Paths: u.pathOptions()}
	if u.Auth != nil && u.Auth.Query != nil {
		out.Parameter = u.Auth.Query.Name
	}
	for name := range u.SetHeaders {
		out.Replaced = append(out.Replaced, name)
	}
	for _, c := range u.Credentials {
		out.Credentials = append(out.Credentials, c.Header)
	}
	return out
}
