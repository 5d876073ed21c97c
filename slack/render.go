package slack

import (
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/approvals"
	"countersign/internal/actions/checks"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
	"countersign/internal/slack/render"
)

// MaxAnswer bounds an answer typed into a modal, in characters. Slack's limit is lower than [approvals.MaxAnswer].
const MaxAnswer = render.MaxAnswer

// AnswerModal shows the open question and asks the requester for an answer.
func AnswerModal(v View) slackgo.ModalViewRequest { return render.AnswerModal(v) }

// AnswerRequest renders a question as a direct message to a requester. It has an Answer button while the question is
// open, and shows the answer afterwards.
func AnswerRequest(v View, q approvals.Question) Message {
	return render.AnswerRequest(render.Masked(v), q)
}

// Batch is the input for rendering a message that several tickets share.
type Batch = render.Batch

// The buttons of a batch's message. Each opens a list, whose callback id is the button's action id.
const (
	ActionApproveBatch = render.ActionApproveBatch
	ActionDenyBatch    = render.ActionDenyBatch
)

// ActionSelect is the action id of a checkbox in a list. Slack reports each change, which needs no handling: the
// submission holds the final state.
const ActionSelect = render.ActionSelect

const (
	// MaxRows is the most tickets in one list. Each takes at least two of a modal's 100 blocks.
	MaxRows = render.MaxRows
)

// CommentRequired reports whether a verdict on a stage needs a comment. It is false if the stage does not exist.
func CommentRequired(t approvals.Ticket, stage int, verdict approvals.Verdict) bool {
	return checks.CommentRequired(t, stage, verdict)
}

// Offers reports whether the card has a button or a menu item for action and shows enough for that action. It is false for Approve and
// Break glass if the card does not show the whole request. Approve then only opens the full view.
func Offers(v View, action string) bool { return render.Offers(render.Masked(v), action) }

// Card renders a ticket's card, in every state and for every copy. It is pure, and stays within Block Kit's limits for
// any input; see [Lint]. Only a card that is open for decisions has buttons, and it approves directly only if it shows
// the whole request.
func Card(v View) Message { return render.Card(render.Masked(v)) }

// Plain renders a minimal card, for when Slack rejects the normal one with invalid_blocks. It shows only the request
// line, so it has no Approve button.
func Plain(v View) Message { return render.Plain(render.Masked(v)) }

// The action ids of buttons. The action id selects the operation, and the handle alone selects the request.
const (
	ActionApprove    = render.ActionApprove
	ActionDeny       = render.ActionDeny
	ActionAsk        = render.ActionAsk
	ActionBreakGlass = render.ActionBreakGlass
	// ActionView opens the full view of a request, and changes nothing.
	ActionView = render.ActionView
	// ActionAnswer opens the modal of [AnswerModal].
	ActionAnswer = render.ActionAnswer
	// ActionNext and ActionPrev turn the pages of the full view that they are in.
	ActionNext = render.ActionNext
	ActionPrev = render.ActionPrev
)

// The callback ids of the modals that buttons open, each that of its button.
const (
	CallbackApprove    = render.CallbackApprove
	CallbackDeny       = render.CallbackDeny
	CallbackAsk        = render.CallbackAsk
	CallbackBreakGlass = render.CallbackBreakGlass
	CallbackAnswer     = render.CallbackAnswer
	// CallbackView is the callback id of full view pages that cannot be submitted. The page that can has
	// CallbackApprove.
	CallbackView = render.CallbackView
)

// The block ids of the modals' inputs; see [InputOf]. All inputs have the action id InputAction.
const (
	ReasonBlock   = render.ReasonBlock
	CommentBlock  = render.CommentBlock
	QuestionBlock = render.QuestionBlock
	AnswerBlock   = render.AnswerBlock
	// CodeBlock is a second input, on the last page of a full view; see [Interaction.Code].
	CodeBlock   = render.CodeBlock
	InputAction = render.InputAction
)

// InputOf returns the block id of a modal's main input, or "" for an unknown callback id.
func InputOf(callbackID string) string { return render.InputOf(callbackID) }

// EndpointTrouble is an alert about a callback endpoint.
type EndpointTrouble = render.EndpointTrouble

// GlassBroken renders the announcement of a break-glass approval, for a card's thread or another channel. It shows who
// broke the glass, the call, the reason and the number of bypassed approvals, and mentions the bypassed approvers.
func GlassBroken(v View, d approvals.Decision) Message {
	return render.GlassBroken(render.Masked(v), d)
}

const (
	// ActionSimilar opens the full view, in which an approval can also cover similar calls.
	ActionSimilar = render.ActionSimilar
	// ActionRevoke revokes the standing approval that was approved on a card's ticket.
	ActionRevoke = render.ActionRevoke
	// SimilarBlock is the input of a full view that chooses the terms; see [Interaction.GrantTerms].
	SimilarBlock = render.SimilarBlock
)

// GrantUsed renders a use of a standing approval for the thread of the card on which it was approved. use is the ticket
// that it covered.
func GrantUsed(v View, use approvals.Ticket, number int) Message {
	return render.GrantUsed(render.Masked(v), use, number)
}

// GrantEnded renders the end of a standing approval for the thread of the card on which it was approved.
func GrantEnded(v View) Message { return render.GrantEnded(render.Masked(v)) }

// ValidHandle reports whether h has the format of a card's handle: "h_" and 128 random bits in hex. It does not check
// that the handle exists.
func ValidHandle(h string) bool { return render.ValidHandle(h) }

// ValidReview is [ValidHandle] for the handle of an open full view, which begins with "v_".
func ValidReview(h string) bool { return render.ValidReview(h) }

// CallbackHome is the callback id of the Home tab.
const CallbackHome = render.CallbackHome

// The maximum number of requests in each section of the Home tab.
const (
	MaxHomeWaiting  = render.MaxHomeWaiting
	MaxHomeAsked    = render.MaxHomeAsked
	MaxHomeRequests = render.MaxHomeRequests
)

// HomeTab is the content of one person's Home tab.
type HomeTab = render.HomeTab

// HomeMore counts requests that are left out of a [HomeTab].
type HomeMore = render.HomeMore

// HomeItem is one request in a list.
type HomeItem = render.HomeItem

// Home renders a Home tab, within the limits of Block Kit for any input.
func Home(h HomeTab) slackgo.HomeTabViewRequest { return render.Home(h) }

// Lint returns, as one error, every problem for which Slack would reject a message with invalid_blocks,
// msg_blocks_too_long or msg_too_long. It also reports block types that Countersign does not use, because it does not
// know their limits.
func Lint(m Message) error { return render.Lint(m) }

// LintModal is [Lint] for a modal.
func LintModal(v slackgo.ModalViewRequest) error { return render.LintModal(v) }

// LintHome is [Lint] for a Home tab.
func LintHome(v slackgo.HomeTabViewRequest) error { return render.LintHome(v) }

// MaxListing is how many requests a listing shows at most; with long names fewer fit.
const MaxListing = render.MaxListing

// Listing renders a list of requests as the reply to a command. title must be trusted text. Items beyond [MaxListing]
// are counted but not shown.
func Listing(title string, items []HomeItem, now time.Time) Message {
	return render.Listing(title, items, now)
}

// Single renders one request as the reply to a command.
func Single(item HomeItem, now time.Time) Message { return render.Single(item, now) }

// Help renders what /approvals can do.
func Help() Message { return render.Help() }

// LinkOffer renders the one-time link with which a user links their Slack account. address must be trusted: it is not
// escaped.
func LinkOffer(address string) Message { return render.LinkOffer(address) }

// LogCheckpoint renders the audit log's latest checkpoint, so that a copy exists outside the database.
func LogCheckpoint(note string) Message { return render.LogCheckpoint(note) }

// LogTrouble renders why the audit log has stopped. held means that upstream calls are blocked until an operator
// resumes them. unseen means that they are blocked until the signer has checked the log.
func LogTrouble(reason string, held, unseen bool) Message {
	return render.LogTrouble(reason, held, unseen)
}

// LoginOffer renders the one-time link that logs a user in to the console. address must be trusted: it is not escaped.
// local means that the address works only on the machine that runs Countersign.
func LoginOffer(address string, local bool) Message { return render.LoginOffer(address, local) }

// HomeView is a Home tab. The alias lets callers avoid importing slack-go.
type HomeView = render.HomeView

// ModalView is a modal. The alias lets callers avoid importing slack-go.
type ModalView = render.ModalView

// Message is a Slack message: blocks, and an escaped fallback text for notifications and screen readers.
type Message = render.Message

// MinTyped was the shortest text that a modal accepted.
//
// Deprecated: a modal accepts any text that is not blank.
const MinTyped = 5

// Length limits for the text typed into a modal, in characters.
const (
	MaxReason   = render.MaxReason
	MaxQuestion = render.MaxQuestion
)

// Modal renders the modal for a button. It must be opened within 3 s of the click. It carries only v.Handle, and the
// user is checked again on submit. Modal returns false for a button without a modal, such as Approve, which may open a
// [Review] instead.
func Modal(v View, action string) (slackgo.ModalViewRequest, bool) { return render.Modal(v, action) }

// DenyModal asks for the reason of a denial. The reason is optional unless the rule requires it.
func DenyModal(v View) slackgo.ModalViewRequest { return render.DenyModal(v) }

// AskModal asks an approver for their question to the requester.
func AskModal(v View) slackgo.ModalViewRequest { return render.AskModal(v) }

// BreakGlassModal explains the effect of breaking the glass, and asks for a reason.
func BreakGlassModal(v View) slackgo.ModalViewRequest { return render.BreakGlassModal(v) }

// AckError returns the response to a view_submission that keeps the modal open and shows text below the input block,
// such as [ReasonBlock]. Send it as application/json with status 200, or Slack shows its own error.
func AckError(block, text string) []byte { return render.AckError(block, text) }

// AckNotice returns the response to a view_submission that replaces the modal with a text. Use it when the user cannot
// correct the problem. Send it like [AckError].
func AckNotice(text string) []byte { return render.AckNotice(text) }

// Notice renders a modal that shows only plain text.
func Notice(text string) slackgo.ModalViewRequest { return render.Notice(text) }

// Refusal returns the plain-text message for a refused click. For an unknown or empty code, it returns a generic text
// that does not include message.
func Refusal(code approvals.Code, message string) string { return render.Refusal(code, message) }

// RefusalToBypass is [Refusal] for an attempt to break the glass. The user may still be an ordinary approver.
func RefusalToBypass(code approvals.Code, message string) string {
	return render.RefusalToBypass(code, message)
}

// Moved is a former wording of why a call cannot be approved after its upstream was reconfigured.
//
// Deprecated: Set [View.Moved] and read [Review.Obstacle] or [Sheet.Obstacle].
const Moved = "its upstream is configured otherwise than when it was submitted, and the call would be refused: it has to be submitted again"

// OutcomeNotice renders a request's outcome and comments as a direct message to a requester. Redacted values stay
// hidden.
func OutcomeNotice(v View) Message { return render.OutcomeNotice(render.Masked(v)) }

// Size limits of a review.
const (
	// MaxReviewPages is how many pages a review has at most.
	MaxReviewPages = render.MaxReviewPages
)

// ReviewOffer says what can be done from a review besides reading it.
type ReviewOffer = render.ReviewOffer

const (
	// ReviewOnly offers nothing.
	ReviewOnly = render.ReviewOnly
	// ReviewApprove offers to approve, on the last page.
	ReviewApprove = render.ReviewApprove
)

// Review is the full view of a request, split into pages. It has the same redactions as the card. Its content depends
// only on the ticket, the confirmation mode and the fingerprint, not on the viewer or the time.
type Review = render.Review

// NewReview lays out the whole request of a view.
func NewReview(v View) Review { return render.NewReview(v) }

// NeedsReview reports whether the request must be approved from the full view. That is so if the confirmation mode
// demands it, a comment is required, or the card cannot show the whole request.
func NeedsReview(v View) bool { return render.NeedsReview(render.Masked(v)) }

// ShowsAll reports whether the card is open for decisions and shows the whole request, apart from redacted values.
func ShowsAll(v View) bool { return render.ShowsAll(render.Masked(v)) }

// Saying returns a plain-text message without mentions or links. It has a block, so it can be the reply to a command.
func Saying(text string) Message { return render.Saying(text) }

// Elsewhere renders the text that replaces a card after its channel is shared with another organisation. It shows
// nothing of the request. It uses a rich text block, because Slack refuses the update without one.
func Elsewhere() Message { return render.Elsewhere() }

// Sheet is a whole call and the requester's texts, in parts for a web page to lay out. It is redacted and escaped by
// the same code as the card.
type Sheet = describe.Sheet

// Piece is a run of text, or a redacted value if Hidden is true.
type Piece = describe.Piece

// SheetHeader is a header of the call.
type SheetHeader = describe.SheetHeader

// SheetWords is one of the requester's texts, with a heading.
type SheetWords = describe.SheetWords

// NewSheet lays out the call of v.Ticket. It also uses v.BaseURL and v.Moved.
func NewSheet(v View) Sheet {
	subject := render.SubjectOf(v)
	return describe.NewSheet(subject, checks.Obstacle(subject))
}

// Letters decodes the non-ASCII \u escapes in JSON text, such as \u00fc to ü. Python escapes all such characters by
// default, which makes names unreadable.
func Letters(text string) string { return display.Letters(text) }

// Spelled escapes the invisible characters in untrusted text. It keeps line breaks and tabs.
func Spelled(text string) string { return describe.Spelled(text) }

// Data is [Spelled] for structured text such as JSON. It also prevents bidirectional reordering.
func Data(text string) string { return describe.Data(text) }

// Shown is a whole call with the same redactions as its card, but neither truncated nor escaped. It is for programs
// that display the call themselves.
type Shown = describe.Shown

// Show returns a ticket's redacted call. If a redacted value cannot be located, the whole part that may contain it is
// hidden.
func Show(t approvals.Ticket) Shown { return describe.Show(t) }

// Reminder renders a reminder for a card's thread. number counts from 1. It mentions the pending approvers, because
// editing a card notifies no one.
func Reminder(v View, number int) Message { return render.Reminder(render.Masked(v), number) }

// Escalation renders a ticket.escalated event for a card's thread. It gives the reason and mentions the tier's eligible
// approvers. v.Ticket must be the ticket after the tier fired.
func Escalation(v View, e approvals.Data) Message { return render.Escalation(render.Masked(v), e) }

// Asked renders a question for a card's thread. It mentions the known requesters.
func Asked(v View, q approvals.Question) Message { return render.Asked(render.Masked(v), q) }

// Answered renders an answer for a card's thread. It mentions the approver who asked.
func Answered(v View, q approvals.Question, by approvals.Actor) Message {
	return render.Answered(render.Masked(v), q, by)
}

// Stalled renders the thread note that too few approvers remain to complete the ticket.
func Stalled(v View, reason string) Message { return render.Stalled(render.Masked(v), reason) }

// AskedAgain renders the thread note that explains why and where an approved ticket needs approval again.
func AskedAgain(v View, reason string) Message { return render.AskedAgain(render.Masked(v), reason) }

// Transcript converts the output of [Message.JSON] or [Review.JSON] to plain paragraphs. It omits buttons and inputs.
func Transcript(raw []byte) ([]string, error) { return describe.Transcript(raw) }

// View is the input for rendering a message about a ticket.
type View = render.View
