package story

import (
	"slices"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
)

// LateCompletion warns an operator who is about to record that a call with a 500 had no effect. Stripe reconciles such
// requests after an incident, so its records can lack one that later takes effect.
const LateCompletion = "An API may still complete a request that got a 500, as Stripe does. " +
	"Check again later before you rely on no effect."

const statusInternalServerError = 500

// Got500 reports whether a write has ended after an attempt with that status.
func Got500(t approvals.Ticket) bool {
	last := t.Result != nil && t.Result.Status == statusInternalServerError
	earlier := slices.ContainsFunc(t.Attempts, func(a approvals.Attempt) bool { return a.Status() == statusInternalServerError })
	return t.Done() && !httpmethod.Reads(t.Call.Method) && (last || earlier)
}

// MayCompleteLate reports whether a call in doubt has got a 500.
func MayCompleteLate(t approvals.Ticket) bool { return AwaitsFinding(t) && Got500(t) }
