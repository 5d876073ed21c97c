package policy

import (
	"net/netip"
	"slices"
	"time"

	"countersign/approvals"
)

// Caller is a client that may submit calls.
type Caller struct {
	Name string
	// Keys are its API keys. It can have several, for rotation or for separate uses.
	Keys []CallerKey
	// Logins describe the identity provider tokens that authenticate this caller.
	Logins []CallerLogin
	Limits Limits
	// Owners are the people responsible for the caller. They cannot approve its calls.
	Owners []string
	// Person is the person whose own calls these all are, or "".
	Person string `json:",omitempty"`
	// Requesters is [RequestersSlack] if on_behalf_of may name any colleague in Slack. Otherwise it is "".
	Requesters string `json:",omitempty"`
	// Upstreams are the upstreams it may call.
	Upstreams []string
	// Origins are where its callbacks may go, as scheme://host:port with an explicit port. They are in the same order
	// as Endpoints.
	Origins []string
	// Endpoints hold the callback settings of each origin.
	Endpoints []Endpoint
	// CallbackSecrets sign its callbacks, newest first. Expired secrets are included; see [Caller.LiveSecrets].
	CallbackSecrets []CallbackSecret
	// CallbackFindings means that a finding has the event and the callback ticket.checked even if it changes nothing.
	CallbackFindings bool `json:",omitempty"`
	// DefaultCallback is the callback of each ticket whose submit names none, or nil.
	DefaultCallback *approvals.Callback `json:",omitempty"`
	// AlertChannel is the Slack channel for alerts about its endpoints. If it is "", the owners get direct messages.
	AlertChannel string
}

// CallerKey is an API key and its restrictions. An empty restriction allows everything. The zero key represents an
// identity provider token, and may do all that its caller may.
type CallerKey struct {
	// Name distinguishes the keys of one caller in messages and records. It is "" for key_sha256.
	Name string
	// Hash is the SHA-256 of the whole key.
	Hash [32]byte
	// Expires is when the key stops working. Zero means never.
	Expires time.Time
	// Scopes is a subset of [Scopes].
	Scopes []string
	// Upstreams and Methods narrow what the key may call.
	Upstreams, Methods []string
	// Networks are the networks the key may be used from.
	Networks []netip.Prefix
}

// The scopes of a caller's key.
const (
	// ScopeSubmit allows submitting calls and asking for an explanation.
	ScopeSubmit = "submit"
	// ScopeRead allows reading tickets, results and events.
	ScopeRead = "read"
	// ScopeCancel allows cancelling tickets.
	ScopeCancel = "cancel"
	// ScopeAnswer allows answering approvers' questions.
	ScopeAnswer = "answer"
	// ScopeCallbacks allows reading and managing callback endpoints and deliveries.
	ScopeCallbacks = "callbacks"
)

// Scopes lists the scopes that a caller's key can have.
func Scopes() []string {
	return []string{ScopeSubmit, ScopeRead, ScopeCancel, ScopeAnswer, ScopeCallbacks}
}

// May reports whether the key has a scope, one of [Scopes].
func (k CallerKey) May(scope string) bool {
	return len(k.Scopes) == 0 || slices.Contains(k.Scopes, scope)
}

// MayFrom reports whether the key may be used from an address. An IPv4-mapped address counts as IPv4. An invalid
// address is in no network.
func (k CallerKey) MayFrom(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return len(k.Networks) == 0 || slices.ContainsFunc(k.Networks, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// MayCall reports whether the key allows a method on an upstream. It does not check the caller's or the upstream's own
// restrictions.
func (k CallerKey) MayCall(upstream, method string) bool {
	return (len(k.Upstreams) == 0 || slices.Contains(k.Upstreams, upstream)) &&
		(len(k.Methods) == 0 || slices.Contains(k.Methods, method))
}

// live reports whether a key has not expired.
func (k CallerKey) live(now time.Time) bool { return k.Expires.IsZero() || now.Before(k.Expires) }

// CallerLogin describes the identity provider tokens that authenticate a caller. It has a Subject, at least one of
// Claims, or both.
type CallerLogin struct {
	// Issuer is the issuer of one of the configuration's logins.
	Issuer string
	// Subject is the exact subject; "" for any.
	Subject string
	// Claims are compared exactly. A claim that is a list must contain the value.
	Claims map[string]string
	// Requester is the claim that names the requester of the token's calls, or "".
	Requester string `json:",omitempty"`
}

// Limits bound what one caller may do.
type Limits struct {
	// Submit and Read limit its request rates. Zero means no limit.
	Submit, Read Rate
	// Open limits its tickets that are not final. Default 10,000.
	Open int
	// Submitting limits its concurrent submits in one process. Zero means 96.
	Submitting int
	// Executing limits its concurrent upstream calls. Zero means no limit.
	Executing int
	// Waiting limits its concurrent waiting requests, such as long polls. Default 1,000.
	Waiting int
}

// Rate allows N events in each period Per. The zero Rate has no limit.
type Rate struct {
	N   int
	Per time.Duration
}

// IsZero reports whether there is no limit.
func (r Rate) IsZero() bool { return r.N == 0 }

// CallbackSecret signs callbacks. Its value is whsec_ followed by base64.
type CallbackSecret struct {
	Secret
	// Until is when the secret stops signing. Zero means never.
	Until time.Time
}

// LiveSecrets returns the callback secrets that have not expired, newest first.
func (c Caller) LiveSecrets(now time.Time) []Secret {
	var out []Secret
	for _, s := range c.CallbackSecrets {
		if s.Until.IsZero() || now.Before(s.Until) {
			out = append(out, s.Secret)
		}
	}
	return out
}

// Endpoint finds the endpoint of an origin, given as scheme://host:port with an explicit port. It returns false if the
// caller's callbacks may not go there.
func (c Caller) Endpoint(origin string) (Endpoint, bool) {
	for _, e := range c.Endpoints {
		if e.Origin == origin {
			return e, true
		}
	}
	return Endpoint{}, false
}

// Endpoint is one origin of a caller's callbacks, with its delivery settings.
type Endpoint struct {
	// Origin is scheme://host:port with an explicit port.
	Origin string
	// Verify is the path that receives the verification request. It begins with a slash. If it is "", the first
	// callback URL of a submit is used.
	Verify string
	// Waived skips verification.
	Waived bool
	// Payload says whether callbacks carry the result: "full", "thin", or "" to carry small results only.
	Payload string
	// Ed25519 adds signatures (v2a and v1a) by the keys of [Signing].
	Ed25519 bool
	// MessageSignature adds a signature over the whole request (RFC 9421) by the same keys.
	MessageSignature bool
	// Schedule lists the wait before each attempt, including the first. Nil means the default schedule.
	Schedule []time.Duration
	// Concurrency limits concurrent attempts. Default 4.
	Concurrency int
	// Rate limits attempts. Zero means no limit.
	Rate Rate
	// Timeout of one whole attempt. Default 15 s.
	Timeout time.Duration
	// Headers are set on every attempt.
	Headers []Credential
	// CA holds certificate authorities to trust in addition to the system's. Certificate and CertificateKey are the
	// client certificate; both or neither are set. All are PEM.
	CA, Certificate, CertificateKey Secret
	// DisableAfter is how long every attempt must fail before the endpoint is disabled. Default 5 d.
	DisableAfter time.Duration
}

// Breaker configures an upstream's circuit breaker. After Failures consecutive failures in the period Within, calls
// pause for the period For. The zero Breaker never opens.
type Breaker struct {
	Failures    int
	Within, For time.Duration
}
