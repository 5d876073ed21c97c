// Package unique says which values are equal or similar under a rule with unique. It also describes the ticket with which a
// call collides, and words that for every interface. The view reservations in the database alone decides which tickets reserve a value.
package unique

import (
	"errors"
	"time"
)

// Status says why a ticket reserves a value.
type Status string

// The statuses of a [Reservation].
const (
	Waiting    Status = "waiting"
	InDoubt    Status = "in_doubt"
	TookEffect Status = "took_effect"
)

// The further statuses of an [Original].
const (
	// Denied means by a person. Stopped means by a person other than a requester or an owner.
	Denied  Status = "denied"
	Stopped Status = "stopped"
	// Bounced means that the call had counted as having taken effect. That alone makes no call a possible copy.
	Bounced Status = "bounced"
	// Lost stands for any ticket that a restore has lost.
	Lost Status = "lost"
	// Unreadable stands for any ticket, because the call lacks a value to compare.
	Unreadable Status = "unreadable"
)

// Original is a ticket whose values are equal or similar to those of a call.
type Original struct {
	Kind   string
	Status Status
	// Equal is false if the values are only similar.
	Equal bool
	// At is when the ticket was opened.
	At time.Time
	// Others is set if this stands for so many further tickets. Only Status is then known.
	Others int
	// Each of these is "" for a reader who may not see it. DeniedBy denied or stopped the call. Reason is theirs, or that of
	// the bounce.
	Ticket, Title, DeniedBy, Reason string
}

// Did says what became of a call that reserves its values.
func (s Status) Did() string {
	return map[Status]string{Waiting: "is still waiting", InDoubt: "may have taken effect", TookEffect: "took effect"}[s]
}

// Reservation is a ticket that reserves a value. Its JSON is the schema Duplicate of openapi.yaml.
type Reservation struct {
	Kind   string `json:"kind"`
	Status Status `json:"status"`
	// Ticket is "" for a reader who may not see it.
	Ticket string `json:"ticket,omitempty"`
	Caller string `json:"-"`
	// OnRepeat means that its call is sent only if its request is repeated.
	OnRepeat bool `json:"-"`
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
	return "the same " + r.Kind + " " + r.Status.Did() + " on " + where
}

// Refusal tells a requester why their call was refused, and what to do.
func (r Reservation) Refusal() string {
	return r.Fact() + ", so this request opened no ticket and sent nothing. " + r.advice()
}

// advice names a step that the reader can take. One who may not see the ticket can neither follow nor cancel it.
func (r Reservation) advice() string {
	switch {
	case r.Status == TookEffect:
		return "If that call was undone, ask an operator to correct its outcome. If this is another " + r.Kind + ", ask an operator to add a value to the rule that tells the two apart"
	case r.Status == InDoubt:
		return "Ask an operator to check the upstream, and to record a finding on that ticket"
	case r.Ticket == "":
		return "Submit this request again later, or ask an operator what that ticket waits for"
	case r.OnRepeat:
		return "That call is sent only while its own request waits. Repeat that request exactly, or cancel the ticket"
	}
	return "Wait for the outcome of that ticket, or cancel it"
}

// DuplicateError refuses a submit that collides with a ticket. Its text does not name that ticket.
type DuplicateError struct{ First Reservation }

// Error implements error.
func (e *DuplicateError) Error() string { return e.First.Named(false).Fact() }

// ErrKey means that the key of the digests is missing, or that the keyset cannot decrypt it.
var ErrKey = errors.New("this server cannot read the key with which it finds duplicate calls")
