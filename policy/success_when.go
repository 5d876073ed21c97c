package policy

import (
	"cmp"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/internal/cel"
	"countersign/policy/internal/yamlfile"
)

// CheckResponse says why a response with a successful status is a failure, or returns "". inconclusive means that the call
// may still have taken effect. The text never quotes the response.
func (u Upstream) CheckResponse(t approvals.Ticket, r approvals.Result) (failure string, inconclusive bool) {
	path, _ := u.splitPath(t.Call.Path)
	if failure := u.api().MutationFailure(u.asSent(t.Call), path, r); failure != "" {
		return failure, true
	}
	text := cmp.Or(t.Plan.SuccessWhen, u.SuccessWhen)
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
	case !met:
		return "the response does not meet success_when", false
	}
	return "", false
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
