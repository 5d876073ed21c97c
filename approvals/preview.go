package approvals

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"countersign/approvals/outcome"
)

// previewWithin is how long a ticket waits for its preview. After that, people are asked without it.
const previewWithin = 5 * time.Minute

const commitPreview = "countersign-preview/v1"

// PreviewRequest is the GET that reads the object of a call before people are asked.
type PreviewRequest struct {
	// Path is escaped. It is "" if a variable of the call's path cannot be used safely, which fails the preview.
	Path string `json:"path"`
	// NoIfMatch keeps the object's ETag out of the call.
	NoIfMatch bool `json:"no_if_match,omitempty"`
	// FullViewOnly keeps the preview off cards, which all members of a channel can read.
	FullViewOnly bool `json:"full_view_only,omitempty"`
}

// Preview is what the upstream returned for a [PreviewRequest], redacted and bounded. It was read with the upstream's
// credential, so the caller and the requester must never see it. It is encrypted and shredded with the body, and events
// hold only its digest. Its texts are not escaped.
type Preview struct {
	// Error says why the object cannot be shown. It never quotes the response.
	Error string `json:"error,omitempty"`
	// ETag is the object's entity tag, weak or strong, or "".
	ETag string `json:"etag,omitempty"`
	// Fields are the first values of the object, as JSON. MoreFields counts the others.
	Fields     []SummaryField `json:"fields,omitempty"`
	MoreFields int            `json:"more_fields,omitempty"`
	// Compared reports whether the body of a PUT or PATCH was compared with the object. Changes are then the first
	// fields that differ, and MoreChanges counts the others.
	Compared    bool          `json:"compared,omitempty"`
	Changes     []FieldChange `json:"changes,omitempty"`
	MoreChanges int           `json:"more_changes,omitempty"`
	// Summary is the rule's summary if it uses the preview, or nil.
	Summary *Summary `json:"summary,omitempty"`
	// Redactions is the length of [Plan.Redact] when the preview was read.
	Redactions int `json:"redactions,omitempty"`
	// Cause is set if the upstream responded with another status than 200.
	Cause outcome.Cause `json:"cause,omitempty"`

	// visible is set by [Ticket.ForApprovers].
	visible bool
}

// FieldChange is a field or an item that a call changes. Its values are JSON that may be cut, or "" if it is absent on
// that side.
type FieldChange struct {
	Name string `json:"name"`
	Old  string `json:"old,omitempty"`
	New  string `json:"new,omitempty"`
}

// FailedPreview returns the preview for a response that has another status than 200.
func FailedPreview(status int) Preview {
	p := Preview{Error: fmt.Sprintf("the upstream responded with %d", status), Cause: outcome.Status}
	if status == statusNotFound {
		p.Cause = outcome.NotFound
	}
	return p
}

// CreatesObject reports whether the shown preview found no object at the path to which the call writes one.
func (t Ticket) CreatesObject() bool {
	p := t.ShownPreview()
	if p == nil || outcome.Of(p.Cause, p.Error) != outcome.NotFound || t.Plan.Preview == nil {
		return false
	}
	return (t.Call.Method == "PUT" || t.Call.Method == "POST") && t.Plan.Preview.Path == t.Call.Path
}

// Digest returns the preview's digest under a ticket's key.
func (p Preview) Digest(key Key) string {
	text, _ := json.Marshal(p) // strings and integers always encode
	return key.Commit(commitPreview, text)
}

// AwaitsPreview reports whether the ticket's preview has yet to be read. No one is asked or can approve until then.
func (t Ticket) AwaitsPreview() bool {
	return t.Plan.Preview != nil && t.PreviewDigest == "" && t.State.Open()
}

// RecordPreview stores the preview, successful or not, and asks the approvers. It returns CodeConflict if the ticket
// does not await one.
func (t Ticket) RecordPreview(actor Actor, p Preview, now time.Time) (Transition, error) {
	if !t.AwaitsPreview() {
		return Transition{}, refuse(CodeConflict, "the ticket does not await a preview")
	}
	p.Redactions, p.visible = len(t.Plan.Redact), false
	t.Preview = &p
	c := t.change(actor, now)
	c.record(EventPreviewed, t.State, Data{PreviewDigest: p.Digest(t.Call.Key)})
	c.notify()
	c.updateCard() // a reopened ticket may have cards
	c.resetTimer()
	return c.done(), nil
}

// previewTimer returns the timer of a ticket that awaits its preview.
func (t Ticket) previewTimer() Effect {
	if due := t.StageSince.Add(previewWithin); due.Before(t.ExpiresAt) {
		return FetchPreview{TicketID: t.ID, At: due}
	}
	return ExpireAt{TicketID: t.ID, At: t.ExpiresAt}
}

// abandonPreview fails a preview whose time is up.
func (t Ticket) abandonPreview(due, now time.Time) (Transition, error) {
	if now.Before(due) {
		return Transition{}, notDue(due)
	}
	return t.RecordPreview(timer, Preview{Error: "it could not be read in time"}, now)
}

// requestPreview starts the preview when a ticket begins to need people. A ticket that a standing approval covered
// does so only if it is reopened.
func (c *change) requestPreview() {
	if c.ticket.AwaitsPreview() && slices.ContainsFunc(c.events, func(e Event) bool {
		return e.Type == EventCreated || e.Type == EventReopened || e.Type == EventTightened
	}) {
		c.enqueue(FetchPreview{TicketID: c.ticket.ID})
	}
}

// PreviewInFullViewOnly reports whether the ticket's rule keeps its preview off cards. A sensitive rule always does.
func (t Ticket) PreviewInFullViewOnly() bool {
	return t.Plan.Preview != nil && (t.Plan.Preview.FullViewOnly || t.Plan.Sensitive)
}

// ForApprovers returns the ticket as approvers see it: [Ticket.ShownPreview] and [Ticket.ShownSummary] of the result
// include the preview. Never use it for the caller or for a person who counts as the requester.
func (t Ticket) ForApprovers() Ticket {
	if t.Preview != nil {
		p := *t.Preview
		p.visible, t.Preview = true, &p
	}
	return t
}

// ShownPreview returns the preview to show, or nil unless the ticket has one and came from [Ticket.ForApprovers]. If a
// stricter policy has since redacted more, the object is withheld.
func (t Ticket) ShownPreview() *Preview {
	switch p := t.Preview; {
	case p == nil || !p.visible:
		return nil
	case len(t.Plan.Redact) > p.Redactions:
		return &Preview{Error: "the policy redacts more than when it was read", ETag: p.ETag}
	default:
		return p
	}
}
