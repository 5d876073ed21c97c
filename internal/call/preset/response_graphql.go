package preset

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// graphQLFailure says why the response to a GraphQL mutation is no success, or returns "". A mutation with errors may
// have been applied in part. At a GraphQL endpoint, every POST that is not known to be a query counts as a mutation.
func (x *exchange) graphQLFailure() string {
	if x.Call.Method != http.MethodPost {
		return ""
	}
	atEndpoint := strings.TrimSuffix(x.lastSegment(), ".json") == "graphql"
	mutates := bytes.Contains(x.Call.Body, []byte("mutation")) && text(x.read.GraphQL().Operation) == "mutation"
	mayMutate := mutates || (atEndpoint && !x.isGraphQLQuery())
	if !mayMutate {
		return ""
	}
	body := request.ParseJSON(bytes.TrimPrefix(x.Response.Body, []byte(byteOrderMark)))
	if x.Response.Truncated || (atEndpoint && body.Err() != nil) {
		return "the response to the GraphQL mutation is incomplete or not JSON"
	}
	failed := x.mutationFailed(body)
	for i := range body.Len() { // a batch
		failed = failed || x.mutationFailed(body.Index(i))
	}
	if failed {
		return "the GraphQL mutation has errors"
	}
	return ""
}

func (x *exchange) isGraphQLQuery() bool { return text(x.read.GraphQL().Operation) == "query" }

// isGraphQL reports whether a call goes to the GraphQL endpoint of GitHub or GitLab.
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

// mutationFailed reports whether one GraphQL response has errors, at its top or in the payload of a mutation.
func (x *exchange) mutationFailed(response request.Value) bool {
	if response.Kind() != request.Object {
		return false
	}
	data := response.Get("data")
	names, err := data.Names()
	refused := slices.ContainsFunc(names, func(name string) bool { return x.payloadFailed(data.Exactly(name)) })
	return err != nil || refused || listsErrors(response.Get("errors"))
}

// payloadFailed finds a refusal in a mutation's own payload: GitLab's errors, Shopify's userErrors, Linear's success or
// Graphene's ok.
func (x *exchange) payloadFailed(payload request.Value) bool {
	names, _ := payload.Names() // a payload that is no object has none
	return slices.ContainsFunc(names, func(name string) bool {
		value := payload.Exactly(name)
		switch {
		case name == "errors", name == "userErrors", strings.HasSuffix(name, "UserErrors"):
			return listsErrors(value)
		case name == "success", name == "ok" && x.Condition == "":
			return value.Text() == "false"
		}
		return false
	})
}

func listsErrors(list request.Value) bool {
	empty := list.Kind() == request.List && list.Len() == 0
	return !empty && list.Kind() != request.Absent && list.Kind() != request.Null
}
