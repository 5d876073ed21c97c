package api

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"countersign/api/problem"
	"countersign/test/manual"
)

func TestReferencePageOfErrors(t *testing.T) {
	t.Parallel()
	var tickets strings.Builder
	for _, code := range slices.Sorted(maps.Keys(problemTexts)) {
		if _, ofRequest := problem.Kinds[code]; !ofRequest {
			tickets.WriteString(manual.Row("`"+code+"`", strings.Replace(problemTexts[code].meaning, unlessRestored, ".", 1)))
		}
	}
	manual.RequireGenerated(t, "errors.md", "# Error codes\n\n"+
		"Errors are `application/problem+json`. Have your program switch on `code`. "+
		"The field `type` links to a page of your server that says what to do, and `request_id` identifies the line in its log.\n\n"+
		"[`openapi.yaml`](../../openapi.yaml) lists the codes of a request. Your server has it at `/openapi.yaml`.\n"+
		"\n## Errors of a ticket\n\n"+
		"A ticket's `error` has one of those codes, or one of these. "+
		"After a restore, a call may have been sent whatever its code says, so [check `took_effect`](../callers.md#wait-for-the-result).\n\n"+
		manual.Header("code", "meaning")+tickets.String())
}
