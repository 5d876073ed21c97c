package preset

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// LimitsRateWith reports whether a preset's API uses a status other than 429 for its rate limit. The rest of the response
// says whether it means that.
func LimitsRateWith(preset string, status int) bool {
	return preset == "github" && status == http.StatusForbidden
}

// RateLimitInBody returns how long to wait after a rate limit that only the body announces, or zero. GitHub's secondary
// limit can come without headers.
func RateLimitInBody(preset string, status int, body []byte) time.Duration {
	if LimitsRateWith(preset, status) && strings.HasPrefix(text(request.ParseJSON(body).At("message")), "You have exceeded a secondary rate limit") {
		return time.Minute
	}
	return 0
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
