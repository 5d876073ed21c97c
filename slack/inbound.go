package slack

import (
	"net/http"

	"countersign/internal/slack/inbound"
)

// MaxCommandText bounds what is typed after a slash command, in bytes.
const MaxCommandText = inbound.MaxCommandText

// Command holds the fields that Countersign reads from an authenticated slash command.
type Command = inbound.Command

// ParseCommand parses the body of a slash command that [Verifier.Verify] has accepted. The body must be a form of at
// most [MaxInteraction] bytes, and no field that is read may appear twice. Every error is [ErrMalformed].
func ParseCommand(raw []byte) (Command, error) { return inbound.ParseCommand(raw) }

// ParseCommandJSON is [ParseCommand] for the payload of an envelope of Socket Mode.
func ParseCommandJSON(raw []byte) (Command, error) { return inbound.ParseCommandJSON(raw) }

// EventKind is the type of a Slack event.
type EventKind = inbound.EventKind

// The event types that Countersign handles. Of any other type, only the ids are parsed.
const (
	// EventURLVerification is Slack's check of the request URL. Respond with Challenge.
	EventURLVerification = inbound.EventURLVerification
	// EventRateLimited means that Slack dropped events.
	EventRateLimited      = inbound.EventRateLimited
	EventHomeOpened       = inbound.EventHomeOpened
	EventGroupMembers     = inbound.EventGroupMembers
	EventGroupUpdated     = inbound.EventGroupUpdated
	EventUserChange       = inbound.EventUserChange
	EventTeamJoin         = inbound.EventTeamJoin
	EventChannelArchive   = inbound.EventChannelArchive
	EventChannelDeleted   = inbound.EventChannelDeleted
	EventChannelIDChanged = inbound.EventChannelIDChanged
	EventChannelShared    = inbound.EventChannelShared
	// EventPrivateArchive and EventPrivateDeleted are the events for private channels. channel_archive and
	// channel_deleted cover only public ones.
	EventPrivateArchive = inbound.EventPrivateArchive
	EventPrivateDeleted = inbound.EventPrivateDeleted
	// EventChannelUnarchive and EventPrivateUnarchive say that a channel is open again.
	EventChannelUnarchive = inbound.EventChannelUnarchive
	EventPrivateUnarchive = inbound.EventPrivateUnarchive
	EventAppUninstalled   = inbound.EventAppUninstalled
	EventTokensRevoked    = inbound.EventTokensRevoked
)

// Event holds the fields that Countersign reads from an authenticated event. Fields that do not apply are empty.
type Event = inbound.Event

// ParseEvent reads the body of an event whose signature [Verifier.Verify] has accepted, or
// the payload of an envelope of Socket Mode: JSON of at most [MaxInteraction] bytes. Every
// error is [ErrMalformed].
func ParseEvent(raw []byte) (Event, error) { return inbound.ParseEvent(raw) }

// MaxInteraction is the largest body, in bytes, that [ParseInteraction] reads: 1 MiB, less the overhead of encrypting
// it for storage.
const MaxInteraction = inbound.MaxInteraction

// ErrMalformed is the one error of [ParseInteraction], [ParseCommand] and [ParseEvent]. Its
// text says what was wrong and repeats nothing of the body.
var ErrMalformed = inbound.ErrMalformed

// InteractionType says what a person did.
type InteractionType = inbound.InteractionType

const (
	// BlockActions is a click on a button.
	BlockActions = inbound.BlockActions
	// ViewSubmission is a submitted modal.
	ViewSubmission = inbound.ViewSubmission
	// ViewClosed is a modal closed without submitting.
	ViewClosed = inbound.ViewClosed
)

// Interaction holds the fields that Countersign reads from an authenticated interaction: the user, the location and the
// handle. Fields that do not apply are empty.
type Interaction = inbound.Interaction

// Surface is where in Slack a person did something.
type Surface = inbound.Surface

const (
	// SurfaceMessage is a message: a card, or a list that only one person sees.
	SurfaceMessage = inbound.SurfaceMessage
	// SurfaceModal is a modal.
	SurfaceModal = inbound.SurfaceModal
	// SurfaceHome is a Home tab.
	SurfaceHome = inbound.SurfaceHome
)

// User is a Slack user. ID is unique only within TeamID, the user's home workspace.
type User = inbound.User

// ModalState is the state of a modal at the time of an interaction.
type ModalState = inbound.ModalState

// ParseInteraction parses the body of an interaction that [Verifier.Verify] has accepted. It ignores the URL's query,
// which is not signed. The body must be a form with exactly one payload and at most [MaxInteraction] bytes. Every error
// is [ErrMalformed].
func ParseInteraction(raw []byte) (Interaction, error) { return inbound.ParseInteraction(raw) }

// ParseInteractionJSON is [ParseInteraction] for the payload of an envelope of Socket Mode,
// which comes without a form.
func ParseInteractionJSON(raw []byte) (Interaction, error) { return inbound.ParseInteractionJSON(raw) }

// MaxSkew is how far, either way, a request's timestamp may be from our clock.
const MaxSkew = inbound.MaxSkew

// ErrUnauthentic is wrapped by every error of [Verifier.Verify]. The error text names the failed check. Log it, but do
// not send it to the client.
var ErrUnauthentic = inbound.ErrUnauthentic

// Verifier checks Slack's request signatures. It is safe for concurrent use.
type Verifier = inbound.Verifier

// VerifierConfig configures a [Verifier].
type VerifierConfig = inbound.VerifierConfig

// NewVerifier validates cfg and returns a verifier. It refuses an empty secret, with which anyone could sign.
func NewVerifier(cfg VerifierConfig) (*Verifier, error) { return inbound.NewVerifier(cfg) }

// ReplayKey identifies one signed request: the SHA-256, in hex, of its signature and
// timestamp. Slack sends each only once; remember it for at least twice [MaxSkew].
func ReplayKey(header http.Header) string { return inbound.ReplayKey(header) }
