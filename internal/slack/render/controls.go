package render

// The action ids of buttons. The action id selects the operation, and the handle alone selects the request.
const (
	ActionApprove    = "cs.approve"
	ActionDeny       = "cs.deny"
	ActionAsk        = "cs.ask"
	ActionBreakGlass = "cs.break_glass"
	// ActionView opens the full view of a request, and changes nothing.
	ActionView = "cs.view"
	// ActionAnswer opens the modal of [AnswerModal].
	ActionAnswer = "cs.answer"
	// ActionNext and ActionPrev turn the pages of the full view that they are in.
	ActionNext = "cs.next"
	ActionPrev = "cs.prev"
)

// The callback ids of the modals that buttons open, each that of its button.
const (
	CallbackApprove    = ActionApprove
	CallbackDeny       = ActionDeny
	CallbackAsk        = ActionAsk
	CallbackBreakGlass = ActionBreakGlass
	CallbackAnswer     = ActionAnswer
	// CallbackView is the callback id of full view pages that cannot be submitted. The page that can has
	// CallbackApprove.
	CallbackView = ActionView
)

// The block ids of the modals' inputs; see [InputOf]. All inputs have the action id InputAction.
const (
	ReasonBlock   = "reason"
	CommentBlock  = "comment"
	QuestionBlock = "question"
	AnswerBlock   = "answer"
	// CodeBlock is the input for the fingerprint's digits, on the last page of a full view.
	CodeBlock   = "code"
	InputAction = "v"
)

// InputOf returns the block id of a modal's main input, or "" for an unknown callback id.
func InputOf(callbackID string) string {
	switch callbackID {
	case CallbackDeny, ActionDenyBatch, ActionStop:
		return ReasonBlock
	case CallbackApprove, CallbackBreakGlass, ActionApproveBatch:
		return CommentBlock
	case CallbackAsk:
		return QuestionBlock
	case CallbackAnswer:
		return AnswerBlock
	case ActionAway:
		return formInputPrefix + LastDay
	}
	return ""
}
