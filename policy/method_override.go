package policy

import (
	"slices"

	"countersign/internal/call/callcheck"
	"countersign/internal/call/request"
	"countersign/policy/cel"
)

// overrides are the parameters that make servers treat a request as another one. Rails, Laravel, Symfony and Express
// read the first in a POST, and WordPress in any query. Salesforce reads the second, and ASP.NET the third. Google's
// APIs take the method and the content type from the last two.
var overrides = []string{"_method", "_HttpMethod", "X-HTTP-Method-Override", "$httpMethod", "$ct"}

// overrideHeaders do the same. Callers cannot send them, but an upstream's credentials could set one.
var overrideHeaders = []string{"x-http-method", "x-http-method-override", "x-method-override"}

// overrideReason returns why a call is denied because some servers may treat it as another method, or "".
func overrideReason(q *cel.Input) string {
	if q.Tool != "" {
		return ""
	}
	for _, h := range q.Call.Headers {
		if slices.Contains(overrideHeaders, callcheck.Normalize(h.Name)) {
			return "the call would be sent with the method override " + h.Name + "; remove it from the upstream's configuration"
		}
	}
	return overridesInParameters.Get(q.Call, nil, func() string { return parameterOverride(q) })
}

var overridesInParameters = request.NewMemo[string]()

// parameterOverride is overrideReason for the query and the body.
func parameterOverride(q *cel.Input) string {
	found, err := hasOverride(q.Reading(), q.Call.Method)
	switch {
	case found:
		return methodOverride
	case err != nil:
		return "the body may have a method override such as _method, and cannot be read: " + err.Error() + "; send it uncompressed and in UTF-8"
	}
	return ""
}

func hasOverride(r *request.Reading, method string) (bool, error) {
	if method != "POST" { // servers read overrides only from the body of a POST
		return r.QuerySets(overrides...), nil
	}
	return r.Sets(overrides...)
}
