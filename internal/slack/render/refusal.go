package render

import (
	"cmp"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

// refusals holds the user-facing text for codes whose domain message would not help the user.
var refusals = map[approvals.Code]string{
	approvals.CodeNotApprover:    "You are not an approver for this request, so your click was not counted. The card lists the approvers.",
	approvals.CodeSelfApproval:   "You count as the requester of this call, so another person must decide on it. Your click was not counted.",
	approvals.CodeAlreadyDecided: "You have already decided on this request, or your delegate has. Each person counts once.",
	approvals.CodeDigestMismatch: "This button does not match the current request, so your click was not counted. Please use the newest card.",
	approvals.CodeExpired:        "This request has expired, so your click was not counted. Its card says whether anything was sent. If the call is still needed, submit it again.",
	approvals.CodeNotFound: "This button no longer leads to a request, so nothing was counted. Type /approvals to list the requests waiting for you. " +
		"If the card is still open, tell an operator: a restore of the database may have lost the request, or another installation shares this Slack app.",
	approvals.CodeAway: "You are marked as away, so your click was not counted. Until you are back, your delegate decides in your place. " +
		"If you are back, type /approvals away. It says whether you or an operator can end your absence.",
	approvals.CodeCommentRequired: "This rule requires a comment, so your decision was not counted yet. " +
		"Click the button again and add a comment.",
	approvals.CodeAssuranceRequired: "This request needs a passkey. Approve it on its page in Countersign, which the button opens in your browser. " +
		"If the page did not open, click the ticket id on the card.",
	approvals.CodeStalePolicy: "The policy became stricter after this request was approved, so it needs approval again. " +
		"Please use the newest card of this request.",
}

// domain lists the codes whose domain message is useful to the user and safe to show.
var domain = map[approvals.Code]bool{
	approvals.CodeConflict: true, approvals.CodeAlreadyFinal: true, approvals.CodeStale: true,
	approvals.CodeNeededLater: true, approvals.CodeNotNeeded: true, approvals.CodeInvalid: true,
}

// Refusal returns the plain-text message for a refused click. For an unknown or empty code, it returns a generic text
// that does not include message.
func Refusal(code approvals.Code, message string) string {
	if text, ok := refusals[code]; ok {
		return text
	}
	if domain[code] && message != "" {
		return "Your click was not counted. " + describe.Capital(describe.ShortLine(message, 300)) + "."
	}
	return "Something went wrong on our side and your click was not counted. Please try again in a moment."
}

// RefusalToBypass is [Refusal] for an attempt to break the glass. The user may still be an ordinary approver.
func RefusalToBypass(code approvals.Code, message string) string {
	if code == approvals.CodeNotApprover {
		return "You may not break the glass for this request, so nothing was done. The card lists the approvers."
	}
	if code == approvals.CodeSelfApproval && message != "" {
		return "Nothing was done. " + describe.Capital(describe.ShortLine(message, 300)) + "."
	}
	return Refusal(code, message)
}

// doneTexts says what each action has done.
var doneTexts = map[string]string{
	ActionApprove: "your approval was counted", ActionDeny: "your denial was counted", ActionBreakGlass: "you broke the glass",
	ActionAsk: "your question was sent", ActionAnswer: "your answer was sent", ActionStop: "the call was stopped",
	ActionRevoke: "it was revoked", ActionApproveBatch: "your approvals were counted", ActionDenyBatch: "your denials were counted",
}

// Done tells a user who had to wait, in plain text, what their action has done and to which request.
func Done(v View, action string) string {
	request := v.shortTitle() + " (" + v.Ticket.ID + ")"
	if IsList(action) {
		request = "the selected calls from " + describe.ShortLine(v.Ticket.Caller, roomName)
	}
	return "Done: " + cmp.Or(doneTexts[action], "it was counted") + ". Request: " + request + "."
}
