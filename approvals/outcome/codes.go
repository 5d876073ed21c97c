// Package outcome is the vocabulary of a ticket's problem: its code and its cause.
// Signed events store both. api/problem_pages.go explains each code to users.
//
// A code says why a ticket ended. It does not say whether the call took effect; story.FinalEffect does.
package outcome

// A person, a rule or a deadline has stopped the call.
const (
	Denied            = "denied"
	DeniedByPolicy    = "denied_by_policy"
	Expired           = "expired"
	Cancelled         = "cancelled"
	Superseded        = "superseded"
	ApprovalStale     = "approval_stale"
	ApprovalWithdrawn = "approval_withdrawn"
	PolicyTightened   = "policy_tightened"
	BindingViolation  = "binding_violation"
	DuplicateCall     = "duplicate_call"
)

// The call could not be sent, or the upstream failed it.
const (
	RequestInvalid = "request_invalid"
	NoCredential   = "credential_unavailable" //nolint:gosec // no secret
	ToolChanged    = "tool_changed"
	Unreachable    = "upstream_unreachable"
	UpstreamError  = "upstream_error"
)

// The outcome is or was unknown.
const (
	NoResponse       = "no_answer"
	WorkerLost       = "worker_lost"
	TraceLost        = "trace_lost"
	ResolvedAsFailed = "resolved_as_failed"
)

// A run has not succeeded.
const (
	RunFailed     = "run_failed"
	RunIncomplete = "run_incomplete"
	RunEnded      = "run_ended"
	RunLost       = "run_lost"
)
