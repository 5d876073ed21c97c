package incident

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"
)

// Cause is the way in which an upstream has failed a call.
type Cause string

// The causes.
const (
	Rejected     Cause = "credential_rejected"
	Forbidden    Cause = "forbidden"
	RateLimited  Cause = "rate_limited"
	ServerError  Cause = "server_error"
	NoResponse   Cause = "no_response"
	Unreachable  Cause = "unreachable"
	NoCredential Cause = "credential_unavailable" //nolint:gosec // no secret
	NoTools      Cause = "tools_unlisted"
	ToolChanged  Cause = "tool_changed"
	BreakerOpen  Cause = "breaker_open"
)

// class returns one cause for all that an outage can have.
func (c Cause) class() Cause {
	if slices.Contains([]Cause{ServerError, NoResponse, NoTools, BreakerOpen}, c) {
		return Unreachable
	}
	return c
}

// Evidence is what an attempt has shown besides its outcome.
type Evidence struct {
	// Observation is set for an approved call that has shown something about its upstream, and for an allowed one that it has failed.
	Observation *Observation
	// AllowedRead means that a rule allowed the call, and that it is known to change nothing.
	AllowedRead bool
	// FailsAtOnce means that the call does not outlast an outage.
	FailsAtOnce bool
}

// Observation is what one attempt has shown about its upstream. Without Success and Cause, it is an ordinary response such as a 404.
type Observation struct {
	Upstream string `json:"-"`
	// Began is when the attempt began, and At is when it ended.
	Began time.Time `json:"began,omitzero"`
	At    time.Time `json:"-"`
	// Path comes from [PathOf]. It is "" if the call did not leave.
	Path    string `json:"path,omitempty"`
	Success bool   `json:"success,omitempty"`
	Cause   Cause  `json:"cause,omitempty"`
	// Status is that of the response, or zero.
	Status int `json:"status,omitempty"`
	// Approved means that the call waits for an upstream that fails. Ticket is then its ID.
	Approved bool   `json:"approved,omitempty"`
	Ticket   string `json:"ticket,omitempty"`
	// Conclusive means that a rejection of another call shows by itself that the credential is at fault.
	Conclusive bool `json:"conclusive,omitempty"`
	// Ended means that the ticket has ended, and InDoubt that its call may have taken effect.
	Ended   bool `json:"ended,omitempty"`
	InDoubt bool `json:"in_doubt,omitempty"`
	// Unsent means that the attempt did not leave. WaitedSince is when the first attempt began, if this is a later one
	// after which only the deadline can end the ticket.
	Unsent      bool      `json:"unsent,omitempty"`
	WaitedSince time.Time `json:"waited_since,omitzero"`
	// Allowed counts the other calls that have ended with this failure. Such an observation changes nothing but the counts.
	Allowed int `json:"allowed,omitempty"`
}

// AllowedLoss returns the observation that counts an allowed call which ends with o. It returns nil if o is nil or no failure.
func (o *Observation) AllowedLoss() *Observation {
	if o == nil || o.Cause == "" {
		return nil
	}
	return &Observation{Upstream: o.Upstream, At: o.At, Cause: o.Cause, Status: o.Status, Allowed: 1}
}

// PathOf returns a digest of a call's path. It includes the method, because an upstream can serve reads while writes fail.
func PathOf(method, path string) string {
	sum := sha256.Sum256([]byte(method + " " + path))
	return hex.EncodeToString(sum[:12])
}
