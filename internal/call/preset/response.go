package preset

import (
	"net/http"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// LimitsRateWith reports whether a preset's API uses a status other than 429 for its rate limit. The response's headers
// say whether it means that.
func LimitsRateWith(preset string, status int) bool {
	return preset == "github" && status == http.StatusForbidden
}

// MutationFailure says why the response to a GraphQL mutation is no success, or returns "". A mutation with errors may
// have been applied in part.
func (a API) MutationFailure(call approvals.Call, path []string, r approvals.Result) string {
	if !a.mayMutate(call, path) {
		return ""
	}
	body := request.ParseJSON(r.Body)
	if r.Truncated || body.Err() != nil {
		return "the response to the GraphQL mutation is incomplete or not JSON"
	}
	failed := hasErrors(body)
	for i := 0; body.Kind() == request.List && i < body.Len(); i++ { // a batch
		failed = failed || hasErrors(body.Index(i))
	}
	if failed {
		return "the GraphQL mutation has errors"
	}
	return ""
}

// mayMutate reports whether a call goes to the API's GraphQL endpoint, and is not known to be a query.
func (a API) mayMutate(call approvals.Call, path []string) bool {
	if !slices.Contains([]string{"github", "gitlab"}, a.Preset) || call.Method != http.MethodPost {
		return false
	}
	r := reading{Reading: request.Read(call), path: path}
	endpoint := a.restPath(r)
	if len(endpoint) == 0 { // base_url may be the endpoint
		endpoint = a.basePath()
	}
	return strings.EqualFold(strings.Join(endpoint, "/"), "graphql") && text(r.GraphQL().Operation) != "query"
}

func hasErrors(response request.Value) bool {
	if response.Kind() != request.Object {
		return false
	}
	list := response.Get("errors")
	empty := list.Kind() == request.List && list.Len() == 0
	return !empty && list.Kind() != request.Absent && list.Kind() != request.Null
}
