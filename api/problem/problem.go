// Package problem defines the errors that clients see: their codes, their HTTP statuses, and how any other error maps to
// them. The REST API, the proxy and MCP each write an [Error] in their own format.
package problem

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db/callbacks"
	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/internal/call/unique"
	"countersign/internal/envelope"
)

// Error is an error that becomes a problem document. Every field is shown to the client except Cause, which is only
// logged.
type Error struct {
	Code     string
	Detail   string
	Items    []Item
	Allowed  []string
	State    approvals.State
	Instance string // empty: the request's path
	Violated []string
	Header   http.Header
	Cause    error
	// TookEffect is that of a ticket that is [Gone], or "".
	TookEffect string
	// Duplicate is the ticket for which a submit got [DuplicateCall], or zero.
	Duplicate unique.Reservation
	// Final gives a proxy client a status that it does not retry, instead of the code's own.
	Final bool
}

// Error implements error.
func (e *Error) Error() string {
	if e.Cause != nil {
		return e.Code + ": " + e.Cause.Error()
	}
	return e.Code + ": " + e.Detail
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// New returns a problem with a formatted detail.
func New(code, format string, args ...any) *Error {
	return &Error{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// List returns an error that lists several problems. Its detail describes the first.
func List(code string, items []Item) *Error {
	return &Error{Code: code, Detail: Describe(items[0]), Items: items}
}

// With adds a response header.
func (e *Error) With(name, value string) *Error {
	if e.Header == nil {
		e.Header = make(http.Header)
	}
	e.Header.Set(name, value)
	return e
}

// RetryAfter tells the client when to try again.
func (e *Error) RetryAfter(d time.Duration) *Error {
	return e.With("Retry-After", Seconds(d))
}

// Because sets the cause.
func (e *Error) Because(err error) *Error {
	e.Cause = err
	return e
}

// Seconds renders a duration in whole seconds, rounded up, at least 1.
func Seconds(d time.Duration) string {
	return strconv.FormatInt(max(1, int64((d+time.Second-1)/time.Second)), 10)
}

// Status returns the HTTP status of the error's code.
func (e *Error) Status() int { return Kinds[e.Code].Status }

// Title returns the title of the error's code.
func (e *Error) Title() string {
	waits := e.State.Open() || e.State == approvals.Approved
	if waits && e.Code == NoResult {
		return "The call is still waiting"
	}
	return Kinds[e.Code].Title
}

// Of classifies any error. An unknown error is an internal one.
func Of(err error) *Error {
	var f *Error
	if errors.As(err, &f) {
		return f
	}
	var domain *approvals.Error
	if errors.As(err, &domain) {
		return domainFailure(domain)
	}
	return storeFailure(err)
}

// domainCodes maps the domain errors that a client can cause to problem codes.
var domainCodes = map[approvals.Code]string{
	approvals.CodeAlreadyFinal:   AlreadyFinal,
	approvals.CodeConflict:       Conflict,
	approvals.CodeExpired:        Expired,
	approvals.CodeAlreadyDecided: AlreadyDecided,
	approvals.CodeNotNeeded:      NotNeeded,
	approvals.CodeNeededLater:    NeededLater,

	approvals.CodeAssuranceRequired: AssuranceRequired,

	approvals.CodeStale:           Stale,
	approvals.CodeDigestMismatch:  DigestMismatch,
	approvals.CodeSelfApproval:    SelfApproval,
	approvals.CodeNotOperator:     NotOperator,
	approvals.CodeNotRequester:    NotRequester,
	approvals.CodeNotApprover:     NotApprover,
	approvals.CodeAway:            Away,
	approvals.CodeCommentRequired: CommentRequired,
	approvals.CodeInvalid:         ValidationFailed,
	approvals.CodeShredded:        Shredded,
	approvals.CodeUnsatisfiable:   PlanUnsatisfiable,
}

// domainFailure converts a domain error. One that a client cannot cause is an internal error.
func domainFailure(e *approvals.Error) *Error {
	if e.Code == approvals.CodeNotFound {
		return NoTicket()
	}
	if code, known := domainCodes[e.Code]; known {
		return New(code, "%s", e.Message)
	}
	return Unexpected(e)
}

func storeFailure(err error) *Error {
	var over *tickets.QuotaError
	var reused *tickets.KeyReusedError
	switch {
	case errors.As(err, &over):
		return tooManyOpen(over.Open)
	case errors.Is(err, callbacks.ErrEndpointDisabled):
		return New(EndpointDisabled, "this callback endpoint is disabled; enable it first")
	case errors.Is(err, retention.ErrMayNotShred):
		return New(Conflict, "%v", retention.ErrMayNotShred)
	case errors.As(err, &reused):
		return New(KeyReused, "this Idempotency-Key %s; check that ticket, and use a new key only if you want a second call", whyReused(reused))
	case errors.Is(err, tickets.ErrKeyInProgress):
		return New(KeyInProgress, "the first request with this Idempotency-Key is still running").RetryAfter(time.Second)
	case errors.Is(err, tickets.ErrOverloaded):
		return New(Overloaded, "too many submits are waiting; nothing was done, try again").RetryAfter(time.Second)
	case errors.Is(err, unique.ErrKey):
		return New(Unavailable, "%v; nothing was done. If this lasts, ask an operator to read the log", unique.ErrKey).RetryAfter(5 * time.Second).Because(err)
	case errors.Is(err, register.ErrDiffers):
		return New(Unavailable, "%v; nothing was done, try again", register.ErrDiffers).RetryAfter(2 * time.Second)
	case durable.Cause(err) != nil:
		return New(Unavailable, "%s", durable.Cause(err).What).RetryAfter(5 * time.Second).Because(err)
	case errors.Is(err, durable.ErrCommitUnknown):
		return New(Unavailable, "the database or its standby did not confirm the change, so it may or may not be in effect").RetryAfter(5 * time.Second).Because(err)
	case errors.Is(err, envelope.ErrOtherKey):
		return New(Unavailable, "this server does not have the ticket's encryption key yet; try again").RetryAfter(5 * time.Second).Because(err)
	case errors.Is(err, pg.ErrUnavailable):
		return New(Unavailable, "the database cannot be reached, or is busy").RetryAfter(5 * time.Second).Because(err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return New(Unavailable, "the request timed out; try again").RetryAfter(5 * time.Second).Because(err)
	}
	return Unexpected(err)
}

// Unexpected returns the problem for a fault of the server. The cause is only logged.
func Unexpected(err error) *Error {
	return New(Internal, "the request could not be handled; quote the request id when you report it").Because(err)
}

// Duplicate returns the problem for a submit that collides with a ticket. Its header serves the clients of a preset, whose
// error format has no field for the status.
func Duplicate(first unique.Reservation) *Error {
	f := New(DuplicateCall, "%s", first.Refusal())
	f.Duplicate = first
	return f.With("Countersign-Duplicate", string(first.Status))
}

// NoTicket returns the problem for a ticket that does not exist or that the client may not see.
func NoTicket() *Error { return New(NotFound, "there is no such ticket") }

// openRetry is the Retry-After for a caller with too many open tickets.
const openRetry = 10 * time.Second

// tooManyOpen returns the error for a caller that has reached its limit of open tickets.
func tooManyOpen(limit int) *Error {
	n := strconv.Itoa(limit)
	f := New(QuotaExceeded, "this caller has reached its limit of %d open tickets (limits.open); cancel some, or wait", limit)
	f.Violated = []string{"open-tickets"}
	return f.RetryAfter(openRetry).
		With("RateLimit-Policy", `"open-tickets";q=`+n).With("RateLimit", `"open-tickets";r=0`)
}

// BadParameter returns the problem for one query parameter.
func BadParameter(name, format string, args ...any) *Error {
	return List(InvalidParameter, []Item{{Parameter: name, Detail: fmt.Sprintf(format, args...)}})
}

// ErrKnownKey is the cause of an [Unauthenticated] problem for a known key that no longer works. Its detail says why, so no
// interface replaces it with advice on how to send a key.
var ErrKnownKey = errors.New("the key no longer works")

// Unsupported returns the problem for a call that needs a feature that the gate does not have.
func Unsupported(why string) *Error {
	return List(CallInvalid, []Item{{Pointer: "#/path", Detail: why}})
}

// whyReused says how an idempotency key was used before.
func whyReused(e *tickets.KeyReusedError) string {
	switch e.Why {
	case tickets.TooLate:
		return "belongs to " + e.Ticket + ", which ended more than 24 hours ago"
	case tickets.FormerCaller:
		return "belongs to " + e.Ticket + ", which this caller opened before it was renamed, and which only an operator can read now"
	case tickets.OtherRequest:
	}
	return "was used with a different request, which opened " + e.Ticket
}
