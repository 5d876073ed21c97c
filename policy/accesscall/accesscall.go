// Package accesscall holds what the proxy and the executor share about calls that get an access record and no ticket.
package accesscall

import (
	"context"
	"errors"
	"io"

	"countersign/approvals"
	"countersign/audit"
	"countersign/policy"
)

// Request is an allowed GET or HEAD, with the configuration that allowed it.
type Request struct {
	Config *policy.Config
	Call   approvals.Call
	Record audit.AccessRecord
}

// Sink receives the upstream's response as it arrives.
type Sink interface {
	// Head is called at most once, and returns the writer for the body. length is -1 if it is unknown.
	Head(status int, headers []approvals.Header, length int64) io.Writer
}

// Call is a request whose record is committed.
type Call struct {
	// ID identifies the record.
	ID string
	// Send sends the request and streams the response to sink. It must be called exactly once. Cancelling ctx ends the
	// call. If sink was not used, the error is a *Failure. Otherwise an error means that the body is incomplete.
	Send func(ctx context.Context, sink Sink) error
}

// Begin applies the limits and stops to a request, and commits its record.
type Begin func(ctx context.Context, r Request) (Call, error)

// ErrBusy means that this process is stopping, or is running as many calls as it can.
var ErrBusy = errors.New("this process cannot start another call")

// Failure is a call without a response for the client.
type Failure struct {
	// Class is an error class of package egress, or NoCredential.
	Class string
	// Sent is false if the upstream provably did not get the request. Responded means that its response was withheld.
	Sent, Responded bool
}

// NoCredential is the class of a call whose credential could not be read.
const NoCredential = "credential_unavailable" //nolint:gosec // not a real credential

// Error implements error.
func (f *Failure) Error() string { return "the call failed: " + f.Class }
