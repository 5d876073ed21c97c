package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
	"countersign/internal/call/preset"
	"countersign/policy/cel"
	"countersign/policy/yamlfile"
)

// CheckResponse says why a response with a successful status is a failure, or returns "". inconclusive means that the call
// may still have taken effect. The text never quotes the response.
func (u Upstream) CheckResponse(t approvals.Ticket, r approvals.Result) (failure string, inconclusive bool) {
	text := u.successCondition(t.Plan)
	if failure, inconclusive := u.mutationFailure(t.Call, r, text); failure != "" {
		return failure, inconclusive
	}
	if text == "" {
		return "", false
	}
	const unevaluated = "success_when cannot be evaluated: "
	condition, faults := cel.CompileSuccess(text)
	if condition == nil {
		return unevaluated + faults[0].Message, true
	}
	switch met, err := condition.EvalResponse(r); {
	case err != nil:
		return unevaluated + condition.Describe(err), true
	case !met: // a write may only be pending
		return "the response does not meet success_when", !httpmethod.Reads(t.Call.Method)
	}
	return "", false
}

// mutationFailure applies the checks that need no setting. The MCP client has already checked a tool's result.
func (u Upstream) mutationFailure(call approvals.Call, r approvals.Result, condition string) (failure string, inconclusive bool) {
	if u.Protocol == ProtocolMCP {
		return "", false
	}
	path, _ := u.splitPath(call.Path)
	api := u.api()
	if u.Auth != nil && u.Auth.AWS != nil { // the signing name identifies S3 without the preset too
		api.Service = strings.ToLower(u.Auth.AWS.Service)
	}
	return api.MutationFailure(preset.Exchange{
		Call: u.asSent(call), Path: path, Response: r, Condition: condition,
		BrokeOff: r.Truncated && r.Size < u.MaxResponseBytes,
	})
}

// afterUpstreams separates the upstream's condition from those of added rules in a plan. A plan has only one field for
// them, and older releases must be able to evaluate it. The marker is a comment, which no configured condition can have.
const afterUpstreams = " // the upstream's\n&& "

// successCondition returns the condition for the response to a call, or "". Where the upstream's condition applies, it
// is the current one.
func (u Upstream) successCondition(plan approvals.Plan) string {
	if _, added, found := strings.Cut(plan.SuccessWhen, afterUpstreams); found {
		return u.conditionWith(added)
	}
	return cmp.Or(plan.SuccessWhen, u.SuccessWhen)
}

// conditionWith returns a condition that needs both the upstream's and that of added rules.
func (u Upstream) conditionWith(added string) string {
	return "(" + cmp.Or(u.SuccessWhen, "true") + ")" + afterUpstreams + added
}

// narrowSuccess adds the success and success_when of added rules to a plan that has those of its exact rule. The
// upstream's settings still apply where the exact rule has none.
func narrowSuccess(plan *approvals.Plan, added []Rule, u Upstream) {
	var conditions []string
	for _, r := range added {
		if r.SuccessWhen != "" {
			conditions = append(conditions, "("+r.SuccessWhen+")")
		}
		if r.Success == nil {
			continue
		}
		if plan.Success == nil {
			plan.Success = planRanges(u.Success)
		}
		plan.Success = commonStatuses(plan.Success, r.Success)
	}
	switch all := strings.Join(conditions, " && "); {
	case all == "":
	case plan.SuccessWhen == "":
		plan.SuccessWhen = u.conditionWith(all)
	default:
		plan.SuccessWhen = "(" + plan.SuccessWhen + ") && " + all
	}
}

// commonStatuses returns the statuses that two lists share. If there are none, it returns the status 0, which no
// response has. An empty list would stand for the upstream's.
func commonStatuses(a []approvals.StatusRange, b []StatusRange) (out []approvals.StatusRange) {
	for _, x := range a {
		for _, y := range b {
			common := approvals.StatusRange{From: max(x.From, y.From), To: min(x.To, y.To)}
			if common.From <= common.To && !slices.Contains(out, common) {
				out = append(out, common)
			}
		}
	}
	if out == nil {
		return []approvals.StatusRange{{}}
	}
	return out
}

// successWhen decodes and checks a success_when.
func (d *decoder) successWhen(dst *string) yamlfile.Field {
	return func(n ast.Node) {
		if text, ok := d.conditionText(n); ok {
			_, faults := cel.CompileSuccess(text)
			d.reportFaults(n, text, faults)
			*dst = text
		}
	}
}
