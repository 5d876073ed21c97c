package repeat

import (
	"net/http"
	"time"

	"countersign/approvals"
)

// HistoryWindow is how long a card remembers a call that was denied or sent.
const HistoryWindow = 24 * time.Hour

// History is what a card says about its caller's other tickets. Each list is newest first.
type History struct {
	// Denied, Sent and Waiting are tickets for the same call.
	Denied, Sent, Waiting []Past
	// Restored are tickets for the same call whose attempt a restore may have lost.
	Restored []Past
	// Nearby are waiting tickets for the same method and path, with another query, body or header.
	Nearby []Past
	// SetsState is [SetsState] of the ticket's call. Only then do the other calls to its path matter.
	SetsState bool
	// Newer are the calls of any caller that were submitted later, and have set the state of the same path. Older are the
	// ids of such calls that were submitted earlier, and still wait.
	Newer []Past
	Older []string
	// Duplicate means that the lists have no ticket for the same call, but the call has a [Duplicate]. Only approvers get it.
	Duplicate bool
}

// SetsState reports whether a call replaces what is at its path, so that the order of two such calls matters.
func SetsState(call approvals.Call) bool {
	return call.Method == http.MethodPut || call.Method == http.MethodPatch || call.Method == http.MethodDelete
}

// Past is another ticket.
type Past struct {
	ID string
	// At is when the ticket was denied, sent or opened, depending on its list.
	At time.Time
	// DeniedBy are the people who denied it. It is empty if a rule did.
	DeniedBy []string
	// Failed means that the call was sent and did not succeed; a finding overrules the state. Unknown means that it has no outcome yet.
	Failed, Unknown bool
	// MayHaveTakenEffect is set for a failed call; see [approvals.Ticket.MayHaveTakenEffect].
	MayHaveTakenEffect bool
	// Uncollected means that a held request left without the outcome, and that no client has got it since.
	Uncollected bool
}

// Settled reports whether the same call was denied or sent, or a newer one was sent. Such a ticket is not approved from a
// list.
func (h History) Settled() bool { return len(h.Denied)+len(h.Sent)+len(h.Restored)+len(h.Newer) > 0 }

// SameCall reports whether the history has a ticket for the same call.
func (h History) SameCall() bool { return len(h.Denied)+len(h.Sent)+len(h.Restored)+len(h.Waiting) > 0 }

// Shown returns the part of a ticket's history that people can still act on. That is all of it while they may decide, and
// the newer calls while they may stop the call. It calls read only if there is such a part.
func Shown(t approvals.Ticket, read func() (History, error)) (History, error) {
	switch {
	case t.State.Open():
		return read()
	case t.AwaitsSend() && SetsState(t.Call):
		h, err := read()
		return History{Newer: h.Newer}, err
	}
	return History{}, nil
}
