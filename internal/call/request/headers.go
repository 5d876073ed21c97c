package request

import (
	"maps"
	"slices"
	"strings"

	"countersign/approvals"
)

// SecretValue stands for the value of a header that a credential sets. No caller can send it.
const SecretValue = "\x00"

const errSecretHeader = Reason("the upstream's credentials set this header, so its value is secret")

// WithHeaders returns the call as it is sent to an upstream that sets some headers. They replace the caller's.
func WithHeaders(call approvals.Call, set map[string]string) approvals.Call {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		others := slices.DeleteFunc(slices.Clone(call.Headers), func(h approvals.Header) bool { return strings.EqualFold(h.Name, name) })
		others = append(others, approvals.Header{Name: name, Value: set[name]})
		call.Headers = others
	}
	return call
}

// Headers returns the headers by their lower-case names. A repeated header is ambiguous, and so is a [SecretValue].
func (r *Reading) Headers() Value {
	p := newParams(errQuery)
	for _, h := range r.call.Headers {
		p.add(strings.ToLower(h.Name), h.Value)
	}
	return p.view(func(values []string) Value {
		if values[0] == SecretValue {
			return ambiguous(errSecretHeader)
		}
		return single(values)
	}).value()
}
