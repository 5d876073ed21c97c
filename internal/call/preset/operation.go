package preset

import (
	"net/url"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// API identifies the API behind an upstream.
type API struct {
	// Preset is "" for an upstream without one, which is read like "generic".
	Preset string
	// Service is the signing name of an AWS service in lower case, or "" if it is not known.
	Service string
	// BaseURL may be nil.
	BaseURL *url.URL
}

// Operation is what a call does, as far as its upstream's preset knows. The zero value is an unknown operation.
type Operation struct {
	// Name is the API's name for the operation, such as "dynamodb:DeleteTable" or "delete deployments". It is "" if the
	// preset has none.
	Name string
	// Includes names the operations whose effect the call can also have. "s3:DeleteObjects" includes "s3:DeleteObject".
	Includes []string
	// AnyOf is set if the call could be any operation whose name starts with this text, such as "s3:".
	AnyOf string
	// Reads is set if the call is known to change nothing.
	Reads bool
	// Refusal says why no rule may decide the call: the API would do something other than the call seems to ask.
	Refusal string
	// Redact lists the parts of the call that are secret under every rule; see [approvals.Plan].
	Redact []string
	// StripeUnits is set if amounts are in Stripe's minor units, which differ from ISO 4217 for some currencies.
	StripeUnits bool

	// A title is Action, then Object, then "in" and Place. It is empty without an Action.
	Action, Place string
	Object        Detail
	// Details describe a body that people cannot read.
	Details []Detail
}

// Detail is a value of a call, for approvers. It is the caller's text, so bound and escape it.
type Detail struct {
	Label, Value string
	// Field says where the value is, such as "body.metadata.name", so that a rule can redact it. It is "" for the path.
	Field string
}

// reading is a call as it has been read.
type reading struct {
	*request.Reading
	path []string
}

// Describe returns the operation of a call, given the decoded segments of its path and its reading.
func (a API) Describe(call approvals.Call, path []string, read *request.Reading) Operation {
	r := reading{Reading: read, path: path}
	op := a.describe(call, r)
	a.hideSecretFields(&op, call, r)
	return op
}

func (a API) describe(call approvals.Call, r reading) Operation {
	switch a.Preset {
	case "aws":
		return a.describeAWS(call, r)
	case "kubernetes":
		return a.describeKubernetes(call, r)
	case "github":
		return a.describeGitHub(call, r)
	case "gitlab":
		return a.describeGitLab(call, r)
	}
	op := a.describeREST(call.Method, r)
	if a.Preset == "stripe" && op.Reads && op.Action == "" && expandsSecret(call) {
		op.Name = "clientSecrets.read"
	}
	op.StripeUnits = a.Preset == "stripe" || a.BaseURL != nil && strings.EqualFold(a.BaseURL.Hostname(), "api.stripe.com")
	return op
}

// Vocabulary returns the names that Describe can give: all of them if they are few, and otherwise how they start.
func (a API) Vocabulary() (names, prefixes []string) {
	switch {
	case a.Preset == "kubernetes":
		for _, verb := range kubernetesVerbs {
			prefixes = append(prefixes, verb+" ")
		}
	case a.Preset == "aws" && a.Service == "s3":
		names = s3Names()
	case a.Preset == "aws" && awsProtocols()[a.Service] != 0:
		prefixes = []string{a.Service + ":"}
	}
	for _, route := range restAPIs[a.Preset].routes {
		names = append(names, route.name)
	}
	return append(names, restAPIs[a.Preset].others...), prefixes
}

// basePath returns the decoded segments of the base URL's path.
func (a API) basePath() []string {
	if a.BaseURL == nil {
		return nil
	}
	return strings.FieldsFunc(a.BaseURL.Path, func(r rune) bool { return r == '/' })
}

func isGetOrHead(method string) bool { return method == "GET" || method == "HEAD" }

// present reports whether a server could find a value.
func present(v request.Value) bool { return v.Kind() != request.Absent }

// text returns a string that is certain, or "".
func text(v request.Value) string {
	if v.Kind() != request.String {
		return ""
	}
	return v.Text()
}
