package approvals

import (
	"time"

	"countersign/approvals/outcome"
)

// RequesterProof says how the person on whose behalf a call is made was identified.
type RequesterProof struct {
	// Issuer is that of the token which named the person. Claim is the name of the token's claim, and ID its value.
	// Without an issuer, the person made the request themselves; see [OwnRequest].
	Issuer string `json:"issuer"`
	Claim  string `json:"claim"`
	ID     string `json:"id"`
	// Form is the name of the form that built the call, or "".
	Form string `json:"form,omitempty"`
}

// OwnRequest returns the proof for a person who has submitted a form, or whose own caller submits. form is "" then.
func OwnRequest(person, form string) *RequesterProof {
	return &RequesterProof{Claim: "person", ID: person, Form: form}
}

// Personal reports whether a person made the request themselves: with a form, or with a caller that is that person.
func (p Plan) Personal() bool { return p.RequesterProof != nil && p.RequesterProof.Issuer == "" }

// Form returns the name of the form that built the call, or "".
func (p Plan) Form() string {
	if p.RequesterProof == nil {
		return ""
	}
	return p.RequesterProof.Form
}

// MayBeReplacedBy returns a refusal unless a ticket under another plan may supersede this one. Only its form can replace
// a form's call.
func (t Ticket) MayBeReplacedBy(other Plan) error {
	if form := t.Plan.Form(); form != "" && other.Form() != form {
		return refuse(CodeConflict, "the ticket to be superseded comes from the form %s, and only that form can change it", form)
	}
	return nil
}

// EndUnsendable ends a waiting ticket that no configuration can send any more, as the recheck before the send would. It
// returns CodeConflict if the ticket is not waiting.
func (t Ticket) EndUnsendable(cause outcome.Cause, why string, now time.Time) (Transition, error) {
	return t.endWaiting(cause, cleanDetail(why+"; nothing was sent"), now)
}
