package inbound

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/form"
	"countersign/internal/slack/render"
	"countersign/internal/text/boundedjson"
)

// MaxInteraction is the largest body, in bytes, that [ParseInteraction] reads: 1 MiB, less the overhead of encrypting
// it for storage.
const MaxInteraction = 1<<20 - 64

// ErrMalformed is the one error of [ParseInteraction], [ParseCommand] and [ParseEvent]. Its
// text says what was wrong and repeats nothing of the body.
var ErrMalformed = errors.New("malformed request")

// InteractionType says what a person did.
type InteractionType string

const (
	// BlockActions is a click on a button.
	BlockActions InteractionType = "block_actions"
	// ViewSubmission is a submitted modal.
	ViewSubmission InteractionType = "view_submission"
	// ViewClosed is a modal closed without submitting.
	ViewClosed InteractionType = "view_closed"
)

// Interaction holds the fields that Countersign reads from an authenticated interaction: the user, the location and the
// handle. Fields that do not apply are empty.
type Interaction struct {
	Type InteractionType
	// TeamID is the workspace in which the app received it. In a shared channel, it may not be the user's. EnterpriseID
	// is the Grid organisation. At least one is set.
	TeamID, EnterpriseID string
	// EnterpriseInstall says that the app is installed for the whole organisation.
	EnterpriseInstall bool
	AppID             string
	User              User
	// Surface is where it happened.
	Surface Surface
	// Channel, MessageTS and ThreadTS say on which message a button was pressed.
	Channel, MessageTS, ThreadTS string
	// Ephemeral says that the message is one that only this person sees.
	Ephemeral bool
	ActionID  string
	// Unconfirmed says that the card lacked the call's address; see [render.BlockUnconfirmed].
	Unconfirmed bool
	// Handle is the opaque id from the button's value or the modal's private_metadata. It belongs to a card
	// ([ValidHandle]) or to an open full view ([ValidReview]).
	Handle string
	// Proof binds the handle to a request; see [Interaction.ShownWith]. Older messages have none.
	Proof string
	// TriggerID opens a modal, once and within 3 s.
	TriggerID   string
	ResponseURL string
	// View is set for modals and Home tabs.
	View ModalState
	// Form is set for a submitted form. For a button that opens one, it has only the form's name.
	Form form.Opening
	// Drawn are the grave kinds of warning that the clicked card or the submitted modal names.
	Drawn briefing.Graves
}

// Surface is where in Slack a person did something.
type Surface string

const (
	// SurfaceMessage is a message: a card, or a list that only one person sees.
	SurfaceMessage Surface = "message"
	// SurfaceModal is a modal.
	SurfaceModal Surface = "modal"
	// SurfaceHome is a Home tab.
	SurfaceHome Surface = "home"
)

// User is a Slack user. ID is unique only within TeamID, the user's home workspace.
type User struct{ ID, TeamID string }

// ModalState is the state of a modal at the time of an interaction.
type ModalState struct {
	ID, CallbackID, Hash string
	// State holds what was typed, by block_id and action_id.
	State map[string]map[string]string
	// Omitted lists the blocks of the preselected checkboxes, or of a form's prefilled inputs, that Slack did not report.
	Omitted []string
	// Previous is the id of the modal on which this one was opened, or "".
	Previous string
	// Stale is set for a submitted list that has the state of another view.
	Stale bool
}

// Typed returns the text of the modal's main input: a reason, comment, question or answer.
func (i Interaction) Typed() string {
	return i.View.State[render.InputOf(i.View.CallbackID)][render.InputAction]
}

// Code returns the digits of the fingerprint that were typed into the full view of a
// request whose rule wants them, without spaces.
func (i Interaction) Code() string {
	return strings.Join(strings.Fields(i.View.State[render.CodeBlock][render.InputAction]), "")
}

// GrantTerms returns the terms that were chosen in a full view, or nil for only this call.
func (i Interaction) GrantTerms() *approvals.GrantTerms {
	return approvals.ParseGrantTerms(i.View.State[render.SimilarBlock][render.InputAction])
}

// InList reports whether the interaction happened in a batch's list.
func (i Interaction) InList() bool {
	return i.Surface == SurfaceModal && render.IsList(i.View.CallbackID)
}

// Selected returns the proof of each row of a list that Slack reports as selected, by the handle of its card; see
// [Row.Proof]. It returns none if the state names a block that the list lacks.
func (i Interaction) Selected() map[string]string {
	out := make(map[string]string)
	if i.View.Stale {
		return out
	}
	for _, block := range slices.Sorted(maps.Keys(i.View.State)) {
		if handle, proof, ok := render.ParseHandle(i.View.State[block][render.ActionSelect]); ok && len(out) < render.MaxRows {
			out[handle] = proof
		}
	}
	return out
}

// setHandle sets Handle and Proof from the value of a button or modal. It returns false for any other text.
func (i *Interaction) setHandle(text string) (ok bool) {
	i.Handle, i.Proof, ok = render.ParseHandle(text)
	return ok
}

// ShownWith reports whether the button was rendered for this ticket and stage. The database maps handles to tickets,
// and this check stops an attacker with database access but no key from redirecting a click. It is true for older
// messages, which have no proof.
func (i Interaction) ShownWith(t approvals.Ticket, stage int) bool {
	return i.Proof == "" || i.Proof == render.HandleProof(i.Handle, t, stage)
}

// ParseInteraction parses the body of an interaction that [Verifier.Verify] has accepted. It ignores the URL's query,
// which is not signed. The body must be a form with exactly one payload and at most [MaxInteraction] bytes. Every error
// is [ErrMalformed].
func ParseInteraction(raw []byte) (Interaction, error) {
	if len(raw) > MaxInteraction {
		return Interaction{}, malformed("more than %d bytes", MaxInteraction)
	}
	fields, err := url.ParseQuery(string(raw))
	if err != nil {
		return Interaction{}, malformed("not a form")
	}
	if n := len(fields["payload"]); n != 1 {
		return Interaction{}, malformed("%d payloads", n)
	}
	return parsePayload([]byte(fields["payload"][0]))
}

// ParseInteractionJSON is [ParseInteraction] for the payload of an envelope of Socket Mode,
// which comes without a form.
func ParseInteractionJSON(raw []byte) (Interaction, error) { return parsePayload(raw) }

func parsePayload(raw []byte) (Interaction, error) {
	if err := bounded(raw); err != nil {
		return Interaction{}, err
	}
	var p payload
	if err := boundedjson.Unmarshal(raw, &p); err != nil {
		return Interaction{}, malformed("not the JSON of an interaction")
	}
	if err := p.check(); err != nil {
		return Interaction{}, err
	}
	if p.Type == BlockActions {
		return p.click()
	}
	return p.modal()
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrMalformed}, args...)...)
}
