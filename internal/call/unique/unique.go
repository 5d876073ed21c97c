// Package unique describes the ticket with which a call collides under a rule with unique, and words that for every
// interface. The view reservations in the database alone decides which tickets reserve a value.
package unique

import "errors"

// Status says why a ticket reserves a value.
type Status string

// The statuses of a [Reservation].
const (
	Waiting    Status = "waiting"
	InDoubt    Status = "in_doubt"
	TookEffect Status = "took_effect"
)

// Reservation is a ticket that reserves a value. Its JSON is the schema Duplicate of openapi.yaml.
type Reservation struct {
	Kind   string `json:"kind"`
	Status Status `json:"status"`
	// Ticket is "" for a reader who may not see it.
	Ticket string `json:"ticket,omitempty"`
	Caller string `json:"-"`
}

// Named returns the reservation without its ticket, unless the reader may see that.
func (r Reservation) Named(maySee bool) Reservation {
	if !maySee {
		r.Ticket = ""
	}
	return r
}

// Fact says what became of the other call.
func (r Reservation) Fact() string {
	where := "another ticket"
	if r.Ticket != "" {
		where = "ticket " + r.Ticket
	}
	did := map[Status]string{Waiting: " is still waiting on ", InDoubt: " may have taken effect on ", TookEffect: " took effect on "}
	return "the same " + r.Kind + did[r.Status] + where
}

// Refusal tells a requester why their call was refused, and what to do.
func (r Reservation) Refusal() string {
	advice := map[Status]string{
		Waiting:    "Wait for the outcome of that ticket",
		InDoubt:    "An operator must check the upstream, and record a finding on that ticket",
		TookEffect: "If that call was undone, ask an operator to correct its outcome",
	}
	return r.Fact() + ", so this request opened no ticket and sent nothing. " + advice[r.Status]
}

// DuplicateError refuses a submit that collides with a ticket. Its text does not name that ticket.
type DuplicateError struct{ First Reservation }

// Error implements error.
func (e *DuplicateError) Error() string { return e.First.Named(false).Fact() }

// ErrKey means that the key of the digests is missing, or that the keyset cannot decrypt it.
var ErrKey = errors.New("this server cannot read the key with which it finds duplicate calls")
