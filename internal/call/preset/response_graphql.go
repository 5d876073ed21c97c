package preset

import (
	"net/http"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// graphQLFailure says why the response to a GraphQL mutation is no success, or returns "". A mutation with errors may
// have been applied in part.
func (a API) graphQLFailure(r approvals.Result) string {
	body := request.ParseJSON(r.Body)
	if r.Truncated || body.Err() != nil {
		return "the response to the GraphQL mutation is incomplete or not JSON"
	}
	failed := a.mutationFailed(body)
	for i := 0; body.Kind() == request.List && i < body.Len(); i++ { // a batch
		failed = failed || a.mutationFailed(body.Index(i))
	}
	if failed {
		return "the GraphQL mutation has errors"
	}
	return ""
}

// mayMutate reports whether a call goes to the API's GraphQL endpoint, and is not known to be a query.
func (a API) mayMutate(call approvals.Call, path []string) bool {
	return a.isGraphQL(call, path) && text(request.Read(call).GraphQL().Operation) != "query"
}

// isGraphQL reports whether a call goes to the API's GraphQL endpoint.
func (a API) isGraphQL(call approvals.Call, path []string) bool {
	if !slices.Contains([]string{"github", "gitlab"}, a.Preset) || call.Method != http.MethodPost {
		return false
	}
	endpoint := a.restPath(reading{Reading: request.Read(call), path: path})
	if len(endpoint) == 0 { // base_url may be the endpoint
		endpoint = a.basePath()
	}
	return strings.EqualFold(strings.Join(endpoint, "/"), "graphql")
}

// mutationFailed reports whether one GraphQL response has errors. GitLab puts a refusal in the errors of the mutation's
// own payload.
func (a API) mutationFailed(response request.Value) bool {
	data := response.At("data")
	if a.Preset != "gitlab" || data.Kind() != request.Object {
		return hasErrors(response)
	}
	names, err := data.Names()
	return err != nil || hasErrors(response) || slices.ContainsFunc(names, func(name string) bool { return hasErrors(data.Get(name)) })
}

func hasErrors(response request.Value) bool {
	if response.Kind() != request.Object {
		return false
	}
	list := response.Get("errors")
	empty := list.Kind() == request.List && list.Len() == 0
	return !empty && list.Kind() != request.Absent && list.Kind() != request.Null
}
