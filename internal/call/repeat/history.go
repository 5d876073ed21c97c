package repeat

import "time"

// HistoryWindow is how long a card remembers a call that was denied or sent.
const HistoryWindow = 24 * time.Hour

// History is what a card says about its caller's other tickets. Each list is newest first.
type History struct {
	// Denied, Sent and Waiting are tickets for the same call.
	Denied, Sent, Waiting []Past
	// Nearby are waiting tickets for the same method and path, with another query, body or header.
	Nearby []Past
}

// Past is another ticket of the same caller.
type Past struct {
	ID string
	// At is when the ticket was denied, sent or opened, depending on its list.
	At time.Time
	// DeniedBy are the people who denied it. It is empty if a rule did.
	DeniedBy []string
	// Failed means that the call was sent and did not succeed. Unknown means that it has no outcome yet.
	Failed, Unknown bool
	// Uncollected means that a held request left without the outcome, and that no client has got it since.
	Uncollected bool
}

// Settled reports whether the same call was denied or sent. Such a ticket is not approved from a list.
func (h History) Settled() bool { return len(h.Denied)+len(h.Sent) > 0 }

// SameCall reports whether the history has a ticket for the same call.
func (h History) SameCall() bool { return len(h.Denied)+len(h.Sent)+len(h.Waiting) > 0 }
