package repeat

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/unique"
)

// HistoryWindow is how far before its ticket's submit a card looks for a call that was denied or sent.
const HistoryWindow = 24 * time.Hour

// History is what is known about the other tickets for a call, and for its path. Each list is newest first.
type History struct {
	// Denied, Sent and Waiting are the caller's own tickets for the same call. Waiting ones are open.
	Denied, Sent, Waiting []Past
	// Approved are its tickets on which the same call waits to be sent, and Unsent those on which it failed before that.
	Approved, Unsent []Past
	// Restored are its tickets for the same call whose attempt a restore may have lost.
	Restored []Past
	// Nearby are its waiting tickets for the same method and path, with another call.
	Nearby []Past
	// SetsState is [SetsState] of the ticket's call. Only then do the other calls to its path matter.
	SetsState bool
	// Newer are the calls of any caller that were submitted later, and set the state of the same object before this one. Older
	// are the ids of such calls that were submitted earlier, and still wait.
	Newer []Past
	Older []string
	// Duplicate means that the same call is approved or may have taken effect on a ticket that the lists do not name. That
	// ticket is another caller's, or spells the call differently. Only approvers get it.
	Duplicate bool
	// DuplicateAnswered means that each such ticket counts as failed without effect, although it got a 2xx.
	DuplicateAnswered bool
	// DuplicatesWaiting are such tickets that are open. Only approvers get them.
	DuplicatesWaiting []Past
	// Uncompared means that a hidden value prevents the comparison with a call that waits or may have taken effect. Only
	// approvers get it. LooksAlike means that it is another caller's, and that all visible values are equal.
	Uncompared, LooksAlike bool
	// Collision is the ticket that reserves one of the call's unique values, without its id. It is usually zero.
	Collision unique.Reservation
	// Originals are the tickets of any caller that the call may be a copy of. A reader may not see all of them.
	Originals []unique.Original
	// Approvals counts all tickets on which the same call is approved or may have taken effect.
	Approvals int
}

// SetsState reports whether a call replaces what is at its path, so that the order of two such calls matters.
func SetsState(call approvals.Call) bool {
	return call.Method == http.MethodPut || call.Method == http.MethodPatch || call.Method == http.MethodDelete
}

// Past is another ticket.
type Past struct {
	ID string
	// At is when the ticket was denied, sent, approved or opened, depending on its list.
	At time.Time
	// DeniedBy are the people who denied it. It is empty if a rule did. Stopped means that they cancelled it instead.
	DeniedBy []string
	Stopped  bool
	// Failed means that the call was sent and did not succeed; a finding overrules the state. Unknown means that it has no outcome yet.
	Failed, Unknown bool
	// MayHaveTakenEffect is set for a failed call; see [approvals.Ticket.MayHaveTakenEffect].
	MayHaveTakenEffect bool
	// NoEffect is set for a failed call that certainly changed nothing.
	NoEffect bool
	// Status is that of the response, or zero.
	Status int
	// Unsent is set for a newer call that is approved, and waits to be sent.
	Unsent bool
	// Uncollected means that a held request left without the outcome, and that no client has got it since.
	Uncollected bool
}

// WithoutDuplicates returns the history as a requester may know it.
func (h History) WithoutDuplicates() History {
	h.Duplicate, h.DuplicatesWaiting, h.Approvals = false, nil, 0
	h.DuplicateAnswered, h.Uncompared, h.LooksAlike = false, false, false
	return h
}

// OfRead returns the history of a call that changes nothing. Sending it twice does no harm, so approved and sent copies are
// left out. A denial stays, because a person did not want the data to be read.
func OfRead(h History) History {
	h.Sent, h.Approved, h.Restored = nil, nil, nil
	h.Duplicate, h.DuplicateAnswered, h.Approvals = false, false, 0
	h.Uncompared, h.LooksAlike = false, false
	return h
}

// Other is a ticket that a search has found.
type Other struct {
	// Ticket has no headers, body or decisions.
	Ticket approvals.Ticket
	// Exact is set if it has the same [Digests.Exact] as the ticket that was searched for.
	Exact bool
	// OtherAccount is [Digests.OtherAccount], and SameShown is set if it has the same [Digests.Shown].
	OtherAccount, SameShown bool
	// DeniedBy and Uncollected are as in [Past].
	DeniedBy    []string
	Uncollected bool
}

// Found is the result of a search for one ticket.
type Found struct {
	// Same are the other tickets with the same call, and Writes those that set the state of its path.
	Same, Writes []Other
	// Uncompared are those for which [Digests.Uncompared] holds.
	Uncompared []Other
	// Now is the time of the search. SetBack is when the database was last restored to an earlier state, or zero.
	Now, SetBack time.Time
}

// NewHistory sorts what was found for a ticket.
func NewHistory(t approvals.Ticket, f Found) History {
	h := History{SetsState: SetsState(t.Call)}
	same := make(map[string]bool)
	for _, o := range f.Same {
		same[o.Ticket.ID] = true
		if remembers(t, o.Ticket) {
			h.addSame(t, o, f.SetBack)
		}
	}
	for _, o := range f.Writes {
		h.addWrite(t, o, same[o.Ticket.ID], f)
	}
	for _, o := range f.Uncompared {
		other := o.Ticket
		counts := remembers(t, other) && (other.State.Open() || approvedOrEffective(other, f.SetBack))
		if counts && other.Call.Method == t.Call.Method && !shareKind(t, other) {
			h.Uncompared = true
			h.LooksAlike = h.LooksAlike || o.SameShown && other.Caller != t.Caller
		}
	}
	for _, list := range [][]Past{h.Denied, h.Sent, h.Waiting, h.Approved, h.Unsent, h.Restored, h.Nearby, h.Newer} {
		slices.SortStableFunc(list, func(a, b Past) int { return b.At.Compare(a.At) })
	}
	return h
}

// remembers reports whether the history of t has another ticket. That does not depend on how long t has waited. A call in
// doubt stays, and counts from its finding once it has one.
func remembers(t, other approvals.Ticket) bool {
	known := other.FinishedAt
	plainSuccess := other.State == approvals.Succeeded && other.Result != nil
	if f := other.NewestFinding(); f != nil && !plainSuccess && f.At.After(known) {
		known = f.At
	}
	return !other.Done() || story.AwaitsFinding(other) || t.CreatedAt.Sub(known) < HistoryWindow
}

// shareKind reports whether a rule with unique has compared two tickets.
func shareKind(a, b approvals.Ticket) bool {
	return slices.ContainsFunc(a.Plan.Unique, func(x approvals.Unique) bool {
		return slices.ContainsFunc(b.Plan.Unique, func(y approvals.Unique) bool { return x.Kind == y.Kind })
	})
}

// addSame adds a ticket that has the same call as t.
func (h *History) addSame(t approvals.Ticket, o Other, setBack time.Time) {
	other := o.Ticket
	p := Past{ID: other.ID, At: other.CreatedAt}
	counts := approvedOrEffective(other, setBack)
	if counts {
		h.Approvals++
	}
	noAttempt := other.State != approvals.Executing && other.State != approvals.OutcomeUnknown && other.Result == nil
	refused := other.State == approvals.Denied || len(o.DeniedBy) > 0
	switch {
	case refused && !counts && other.Caller == t.Caller:
		p.At, p.DeniedBy, p.Stopped = other.FinishedAt, o.DeniedBy, other.State != approvals.Denied
		h.Denied = append(h.Denied, p)
	case !o.Exact && counts:
		h.DuplicateAnswered = failedDespiteStatus(other, setBack) && (h.DuplicateAnswered || !h.Duplicate)
		h.Duplicate = true
	case !o.Exact && other.State.Open():
		h.DuplicatesWaiting = append(h.DuplicatesWaiting, p)
	case !o.Exact:
	case noAttempt && other.Finding == nil && other.MayHaveBeenMade(setBack):
		h.Restored = append(h.Restored, p)
	case other.State.Open():
		h.Waiting = append(h.Waiting, p)
	case other.State == approvals.Approved:
		p.At = other.ApprovedAt
		h.Approved = append(h.Approved, p)
	case other.SendState(setBack) != approvals.SendStateNotSent:
		h.Sent = append(h.Sent, sentCall(o, setBack))
	case other.State == approvals.Failed:
		p.At = other.FinishedAt
		h.Unsent = append(h.Unsent, p)
	}
}

func failedDespiteStatus(t approvals.Ticket, setBack time.Time) bool {
	return t.Result != nil && t.Result.Status/100 == 2 && story.EffectOf(t, setBack) == story.NoEffect
}

// sentCall describes a ticket whose call may have reached the upstream.
func sentCall(o Other, setBack time.Time) Past {
	t := o.Ticket
	unknown := t.State == approvals.Executing || t.State == approvals.OutcomeUnknown
	effect := story.EffectOf(t, setBack)
	failed := effect != story.TookEffect
	if t.Plan.Run != nil { // a command that failed has had an effect too
		failed = t.State != approvals.Succeeded
	}
	return Past{
		Status: cmp.Or(t.Result, &approvals.ResultSummary{}).Status,
		ID:     t.ID, At: sentAt(t), Unknown: unknown, Failed: !unknown && failed, Uncollected: o.Uncollected,
		MayHaveTakenEffect: !unknown && effect == story.EffectUnknown, NoEffect: !approvedOrEffective(t, setBack),
	}
}

func sentAt(t approvals.Ticket) time.Time {
	if t.ExecutionStartedAt.IsZero() { // a restore lost the attempt
		return t.FinishedAt
	}
	return t.ExecutionStartedAt
}

// approvedOrEffective reports whether a call is approved or may have taken effect. A failed call is harmless only if it was
// not sent, got only 4xx, or was found to have had no effect.
func approvedOrEffective(t approvals.Ticket, setBack time.Time) bool {
	switch {
	case t.State == approvals.Approved, t.State == approvals.Executing, story.EffectOf(t, setBack) != story.NoEffect:
		return true
	case t.Finding != nil:
		return false
	case t.Result != nil:
		return t.Result.Status/100 != 4
	}
	return t.SendState(setBack) == approvals.SendStateSent // a run that has started
}

// addWrite adds a ticket that sets the state of the same path as t. same is set if it also has the same call.
func (h *History) addWrite(t approvals.Ticket, o Other, same bool, f Found) {
	other := o.Ticket
	sameObject := h.SetsState && other.Target() == t.Target() && !o.OtherAccount
	newer := other.CreatedAt.After(t.CreatedAt)
	unsent := other.State.Open() || other.State == approvals.Approved
	if !newer && sameObject && (unsent || other.AwaitsRetry()) {
		h.Older = append(h.Older, other.ID)
	}
	overwritten := newer && sameObject
	switch {
	case same:
	case overwritten && goesFirst(other, t, f.Now):
		h.Newer = append(h.Newer, Past{ID: other.ID, At: other.ApprovedAt, Unsent: true})
	case unsent && other.Caller == t.Caller && other.Call.Method == t.Call.Method:
		h.Nearby = append(h.Nearby, Past{ID: other.ID, At: other.CreatedAt})
	case overwritten && !unsent && approvedOrEffective(other, f.SetBack):
		unknown := story.EffectOf(other, f.SetBack) != story.TookEffect
		h.Newer = append(h.Newer, Past{ID: other.ID, At: sentAt(other), Unknown: unknown})
	}
}

// goesFirst reports whether other is approved, and would be sent before t.
func goesFirst(other, t approvals.Ticket, now time.Time) bool {
	if t.State.Open() {
		t.ApprovedAt = now
	}
	return other.State == approvals.Approved && !other.ReadyAt().After(t.ReadyAt())
}
