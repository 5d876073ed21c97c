package approvals

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Limits of a standing approval.
const (
	MinGrantDuration = time.Second
	MaxGrantDuration = 7 * 24 * time.Hour
	MaxGrantCalls    = 1000
)

const commitGrantScope = "countersign-grant-scope/v1"

// GrantOffer is what a rule lets approvers approve in advance: further calls of the same caller under the same rule,
// with the same pinned values.
type GrantOffer struct {
	MaxDuration time.Duration `json:"max_duration"`
	MaxCalls    int           `json:"max_calls"`
	// Same names the pinned fields, such as "body.customer".
	Same []string `json:"same,omitempty"`
	// Values are the call's values of Same, as JSON. They are part of the call, so they are never stored: [Accept]
	// replaces them with Scope.
	Values []string `json:"-"`
	// Scope is the digest of Same and Values under the ticket's key.
	Scope string `json:"scope,omitempty"`
}

// scope returns the digest of the pinned fields and their values under a key.
func (o GrantOffer) scope(key Key) string {
	var text []byte
	for _, s := range slices.Concat(o.Same, o.Values) {
		text = strconv.AppendQuote(text, s)
	}
	return key.Commit(commitGrantScope, text)
}

// freeze returns the offer as a ticket with this key stores it. o may be nil.
func (o *GrantOffer) freeze(key Key) *GrantOffer {
	if o == nil {
		return nil
	}
	return &GrantOffer{MaxDuration: o.MaxDuration, MaxCalls: o.MaxCalls, Same: o.Same, Scope: o.scope(key)}
}

// GrantTerms is how much an approver approves in advance.
type GrantTerms struct {
	// Duration counts from the last approval.
	Duration time.Duration `json:"duration"`
	// Calls is the number of further calls.
	Calls int `json:"calls"`
}

// allows reports whether terms are within the offer.
func (o GrantOffer) allows(terms GrantTerms) bool {
	return terms.Duration >= MinGrantDuration && terms.Duration <= o.MaxDuration && terms.Calls >= 1 && terms.Calls <= o.MaxCalls
}

// Choices lists the terms that forms offer, shortest first. Each allows the maximum number of calls.
func (o GrantOffer) Choices() []GrantTerms {
	var out []GrantTerms
	for _, d := range []time.Duration{10 * time.Minute, 30 * time.Minute, time.Hour, 4 * time.Hour, 24 * time.Hour} {
		if d < o.MaxDuration {
			out = append(out, GrantTerms{Duration: d, Calls: o.MaxCalls})
		}
	}
	return append(out, GrantTerms{Duration: o.MaxDuration, Calls: o.MaxCalls})
}

// PinnedValue is a field that similar calls must have in common.
type PinnedValue struct {
	Field string `json:"field"`
	// Value is JSON text, or "" if it is unknown.
	Value string `json:"value,omitempty"`
}

// String returns text such as `body.customer = "cus_42"`.
func (p PinnedValue) String() string {
	if p.Value == "" {
		return p.Field + " as in the approved call"
	}
	return p.Field + " = " + p.Value
}

// Pinned pairs the pinned fields with their values.
func (o GrantOffer) Pinned() []PinnedValue {
	out := make([]PinnedValue, len(o.Same))
	for i, field := range o.Same {
		if out[i].Field = field; i < len(o.Values) {
			out[i].Value = o.Values[i]
		}
	}
	return out
}

// Pinned returns the pinned fields of the ticket's plan. today is the current policy's plan for the call. The values
// are taken from it, and are unknown unless they match the frozen digest.
func (t Ticket) Pinned(today Plan) []PinnedValue {
	switch {
	case t.Plan.Grants == nil:
		return nil
	case today.Grants != nil && today.Grants.scope(t.Call.Key) == t.Plan.Grants.Scope:
		return today.Grants.Pinned()
	}
	return t.Plan.Grants.Pinned()
}

// Code returns the terms as the value of a form's option, such as "1800/50".
func (t GrantTerms) Code() string { return fmt.Sprintf("%d/%d", t.Duration/time.Second, t.Calls) }

// ParseGrantTerms reads a [GrantTerms.Code]. It returns nil for any other text, which means only this call.
func ParseGrantTerms(code string) *GrantTerms {
	var seconds int32
	var terms GrantTerms
	if _, err := fmt.Sscanf(code, "%d/%d", &seconds, &terms.Calls); err != nil {
		return nil
	}
	terms.Duration = time.Duration(seconds) * time.Second
	return &terms
}
