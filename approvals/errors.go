package approvals

import (
	"errors"
	"fmt"
	"time"

	"countersign/approvals/outcome"
)

// Code classifies an [Error]. The API renders it as a problem document and Slack as a sentence. A job uses it to
// finish, retry or cancel.
type Code string

const (
	// CodeConflict means that the ticket's state no longer allows the change.
	CodeConflict Code = "conflict"
	// CodeAlreadyFinal means that the ticket is final and the verb came too late.
	CodeAlreadyFinal Code = "already_final"
	// CodeAlreadyDecided means that this person has already decided on this ticket.
	CodeAlreadyDecided Code = "already_decided"
	// CodeStale means that the decision was about another stage of the ticket.
	CodeStale Code = "stale"
	// CodeDigestMismatch means that the decision is not for the ticket's call.
	CodeDigestMismatch Code = "digest_mismatch"
	// CodeNotApprover means that the person is in no approver set of this stage.
	CodeNotApprover Code = "not_approver"
	// CodeUnchecked means that the person's permission could not be checked. It does not mean that they lack it.
	CodeUnchecked Code = "unchecked"
	// CodeSelfApproval means that the person asked for this call, or owns its caller.
	CodeSelfApproval Code = "self_approval"
	// CodeNotOperator means that only operators may do that.
	CodeNotOperator Code = "not_operator"
	// CodeNotRequester means that only the requester may do that: an owner of the caller, or the person it acts for.
	CodeNotRequester Code = "not_requester"
	// CodeNeededLater means that the person's only useful vote is in a later stage.
	CodeNeededLater Code = "needed_later"
	// CodeNotNeeded means that the person's sets already have their approvals.
	CodeNotNeeded Code = "not_needed"
	// CodeAway means that the person is marked as away; their delegate decides.
	CodeAway Code = "away"
	// CodeCommentRequired means that the rule asks for a comment with this verdict.
	CodeCommentRequired Code = "comment_required"
	// CodeAssuranceRequired means that the rule requires a passkey signature with an approval.
	CodeAssuranceRequired Code = "assurance_required"
	// CodeStalePolicy means that the current policy requires more than was approved.
	CodeStalePolicy Code = outcome.PolicyTightened
	// CodeDuplicate means that another ticket reserves one of the call's unique values.
	CodeDuplicate Code = outcome.DuplicateCall
	// CodeExpired means that a deadline has passed by the database's clock.
	CodeExpired Code = outcome.Expired
	// CodeNotDue means that a timer came early; see [Error.DueAt].
	CodeNotDue Code = "not_due"
	// CodeInvalid means that an argument breaks a limit of the domain.
	CodeInvalid Code = "invalid"
	// CodeUnsatisfiable means that the plan can never be met.
	CodeUnsatisfiable Code = "plan_unsatisfiable"
	// CodeNotFound means that the ticket does not exist or is not visible to the actor.
	CodeNotFound Code = "not_found"
	// CodeShredded means that the ticket's data was deliberately destroyed.
	CodeShredded Code = "shredded"
)

// Error is a refusal by the domain. Message is safe to show to the refused person or program.
type Error struct {
	Code    Code
	Message string
	// DueAt is set with CodeNotDue and says when the timer is due.
	DueAt time.Time
	// Cause may be set with CodeStalePolicy; see [Plan.Cause].
	Cause outcome.Cause
}

func (e *Error) Error() string { return string(e.Code) + ": " + e.Message }

// Is matches errors by code, so that errors.Is(err, &Error{Code: c}) works.
func (e *Error) Is(target error) bool {
	var t *Error
	return errors.As(target, &t) && t.Code == e.Code
}

// ErrorCode returns the code of the domain error in err, or "" when there is none.
func ErrorCode(err error) Code {
	var e *Error
	if errors.As(err, &e) {
		return e.Code
	}
	return ""
}

func refuse(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
