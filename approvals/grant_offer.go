package approvals

import (
	"fmt"
	"time"
)

// Limits of a standing approval.
const (
	MinGrantDuration = time.Second
	MaxGrantDuration = 7 * 24 * time.Hour
	MaxGrantCalls    = 1000
)

// GrantOffer is what a rule lets approvers approve in advance: further calls of the same caller under the same rule,
// with the same pinned values.
type GrantOffer struct {
	MaxDuration time.Duration `json:"max_duration"`
	MaxCalls    int           `json:"max_calls"`
	// Same names the pinned fields, such as "body.customer".
	Same []string `json:"same,omitempty"`
	// AtMost names the fields whose numbers must not exceed those of the approved call.
	AtMost []string `json:"at_most,omitempty"`
	// MayDiffer names what the rule exempts from Implied.
	MayDiffer []string `json:"may_differ,omitempty"`

	// Values are the call's values of Same, as JSON, and Limits are its values of AtMost, as decimal numbers. They are
	// part of the call, so they are never stored as they are: [Accept] replaces them with Scope and EncryptedLimits.
	Values []string `json:"-"`
	Limits []string `json:"-"`
	// Implied are the values that are pinned although Same does not name them, such as the method.
	Implied []PinnedValue `json:"-"`
	// Reach changes when other calls could reach the rule.
	Reach string `json:"-"`
	// OldPolicyDigest is the digest that a build of schema 50 gave the same policy.
	OldPolicyDigest string `json:"-"`

	// Scope is the digest of Same, Values, Reach, Implied and AtMost under the ticket's key.
	Scope string `json:"scope,omitempty"`
	// EncryptedLimits are the Limits, encrypted with the ticket's key.
	EncryptedLimits []byte `json:"encrypted_limits,omitempty"`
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
