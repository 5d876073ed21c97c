package problem

import (
	"net/http"
	"strings"

	"countersign/approvals/outcome"
)

// Problem codes, as clients see them.
const (
	BadRequest           = "bad_request"
	MalformedJSON        = "malformed_json"
	InvalidBody          = "invalid_body"
	InvalidParameter     = "invalid_parameter"
	InvalidHeader        = "invalid_header"
	KeyMissing           = "idempotency_key_missing"
	KeyInvalid           = "idempotency_key_invalid"
	BadPageToken         = "bad_page_token"
	Unauthenticated      = "unauthenticated"
	UpstreamNotAllowed   = "upstream_not_allowed"
	UpstreamMethod       = "upstream_method_not_allowed"
	ScopeMissing         = "scope_missing"
	NotACaller           = "not_a_caller"
	NotAPerson           = "not_a_person"
	NotRequester         = "not_requester"
	NotOperator          = "not_operator"
	CallerNotOpen        = "caller_not_open"
	SelfApproval         = "self_approval"
	NotApprover          = "not_approver"
	Away                 = "away"
	NotFound             = "not_found"
	Gone                 = "gone"
	MethodNotAllowed     = "method_not_allowed"
	NotAcceptable        = "not_acceptable"
	KeyInProgress        = "idempotency_in_progress"
	AlreadyFinal         = "already_final"
	NoResult             = "no_result"
	Denied               = outcome.Denied
	Cancelled            = outcome.Cancelled
	BindingViolation     = outcome.BindingViolation
	CallFailed           = "call_failed"
	UpstreamUnreachable  = outcome.Unreachable
	AnswerTruncated      = "answer_truncated"
	OutcomeUnknown       = "outcome_unknown"
	Conflict             = "conflict"
	Expired              = outcome.Expired
	AlreadyDecided       = "already_decided"
	NotNeeded            = "not_needed"
	NeededLater          = "needed_later"
	AssuranceRequired    = "assurance_required"
	Stale                = "stale"
	DigestMismatch       = "digest_mismatch"
	Shredded             = "shredded"
	PreconditionFailed   = "precondition_failed"
	BodyTooLarge         = "body_too_large"
	UnsupportedMediaType = "unsupported_media_type"
	ValidationFailed     = "validation_failed"
	CallInvalid          = "call_invalid"
	CallbackRefused      = "callback_refused"
	CallbackUnverified   = "callback_unverified"
	EndpointDisabled     = "endpoint_disabled"
	CommentRequired      = "comment_required"
	PlanUnsatisfiable    = "plan_unsatisfiable"
	DuplicateCall        = outcome.DuplicateCall
	KeyReused            = "idempotency_key_reused"
	QuotaExceeded        = "quota_exceeded"
	Internal             = "internal"
	Overloaded           = "overloaded"
	Unavailable          = "unavailable"
	NotReady             = "not_ready"
	NotSent              = "not_sent"
)

// The problem types that IANA registers.
const (
	typeQuota   = "https://iana.org/assignments/http-problem-types#quota-exceeded"
	typeReduced = "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity"
)

// Kind holds what all problems with one code share. An empty typ means "/problems/" plus the code with hyphens.
type Kind struct {
	Status int
	Title  string
	typ    string
}

// Kinds gives the status and title of each code. A test compares it with openapi.yaml.
var Kinds = map[string]Kind{
	BadRequest:           {http.StatusBadRequest, "The request is malformed", ""},
	MalformedJSON:        {http.StatusBadRequest, "The request body is not strict JSON", ""},
	InvalidBody:          {http.StatusBadRequest, "The request body does not fit the schema", ""},
	InvalidParameter:     {http.StatusBadRequest, "A query parameter is not valid", ""},
	InvalidHeader:        {http.StatusBadRequest, "A header is not valid", ""},
	KeyMissing:           {http.StatusBadRequest, "The Idempotency-Key header is missing", ""},
	KeyInvalid:           {http.StatusBadRequest, "The Idempotency-Key header is not valid", ""},
	BadPageToken:         {http.StatusBadRequest, "The page token is not valid", ""},
	Unauthenticated:      {http.StatusUnauthorized, "A valid key or token is needed", ""},
	UpstreamNotAllowed:   {http.StatusForbidden, "This caller may not use that upstream", ""},
	UpstreamMethod:       {http.StatusForbidden, "The upstream does not allow that method", ""},
	ScopeMissing:         {http.StatusForbidden, "The key lacks a required scope", ""},
	Denied:               {http.StatusForbidden, "The call was denied", ""},
	NotACaller:           {http.StatusForbidden, "Only callers can do that", ""},
	NotAPerson:           {http.StatusForbidden, "Only people can do that", ""},
	NotRequester:         {http.StatusForbidden, "Only the requester can do that", ""},
	NotOperator:          {http.StatusForbidden, "Only operators can do that", ""},
	CallerNotOpen:        {http.StatusForbidden, "You may not explain that caller's calls", ""},
	SelfApproval:         {http.StatusForbidden, "Requesters cannot decide on their own call", ""},
	NotApprover:          {http.StatusForbidden, "Not an approver of this stage", ""},
	Away:                 {http.StatusForbidden, "Marked as away", ""},
	NotFound:             {http.StatusNotFound, "Not found", ""},
	Gone:                 {http.StatusGone, "The ticket is past its retention period", ""},
	MethodNotAllowed:     {http.StatusMethodNotAllowed, "That method is not allowed here", ""},
	NotAcceptable:        {http.StatusNotAcceptable, "No available media type matches the Accept header", ""},
	KeyInProgress:        {http.StatusConflict, "The first request with this Idempotency-Key is still running", ""},
	AlreadyFinal:         {http.StatusConflict, "The ticket has already ended", ""},
	NoResult:             {http.StatusConflict, "The ticket has no upstream response", ""},
	Cancelled:            {http.StatusConflict, "The call was cancelled", ""},
	BindingViolation:     {http.StatusConflict, "The call changed after it was approved", ""},
	Conflict:             {http.StatusConflict, "The current state does not allow that", ""},
	Expired:              {http.StatusConflict, "A deadline has passed", ""},
	AlreadyDecided:       {http.StatusConflict, "Already decided by this person", ""},
	NotNeeded:            {http.StatusConflict, "The approval would not be counted", ""},
	NeededLater:          {http.StatusConflict, "The approval is needed in a later stage", ""},
	AssuranceRequired:    {http.StatusConflict, "The approval needs a passkey", ""},
	Stale:                {http.StatusConflict, "That stage is over", ""},
	DigestMismatch:       {http.StatusConflict, "The digest does not match the ticket", ""},
	Shredded:             {http.StatusGone, "The data was destroyed", ""},
	PreconditionFailed:   {http.StatusPreconditionFailed, "The ticket has changed", ""},
	BodyTooLarge:         {http.StatusRequestEntityTooLarge, "The request body is too large", ""},
	UnsupportedMediaType: {http.StatusUnsupportedMediaType, "The request body must be plain application/json", ""},
	ValidationFailed:     {http.StatusUnprocessableEntity, "A value is not acceptable", ""},
	CallInvalid:          {http.StatusUnprocessableEntity, "The call cannot be sent", ""},
	CallbackRefused:      {http.StatusUnprocessableEntity, "The callback URL is refused", ""},
	CallbackUnverified:   {http.StatusUnprocessableEntity, "The callback endpoint is not verified", ""},
	EndpointDisabled:     {http.StatusConflict, "The callback endpoint is disabled", ""},
	CommentRequired:      {http.StatusUnprocessableEntity, "A comment is needed", ""},
	PlanUnsatisfiable:    {http.StatusUnprocessableEntity, "No one can approve this call", ""},
	DuplicateCall:        {http.StatusUnprocessableEntity, "The call is a duplicate", ""},
	KeyReused:            {http.StatusUnprocessableEntity, "The Idempotency-Key belongs to another request", ""},
	QuotaExceeded:        {http.StatusTooManyRequests, "A quota is exceeded", typeQuota},
	Internal:             {http.StatusInternalServerError, "Internal error", ""},
	CallFailed:           {http.StatusBadGateway, "The call could not be sent", ""},
	UpstreamUnreachable:  {http.StatusBadGateway, "The upstream could not be reached", ""},
	AnswerTruncated:      {http.StatusBadGateway, "The upstream's response is incomplete", ""},
	OutcomeUnknown:       {http.StatusGatewayTimeout, "The call may have taken effect", ""},
	Overloaded:           {http.StatusServiceUnavailable, "The service is overloaded", typeReduced},
	Unavailable:          {http.StatusServiceUnavailable, "Temporarily unavailable", typeReduced},
	NotReady:             {http.StatusServiceUnavailable, "Not ready", typeReduced},
	NotSent:              {http.StatusServiceUnavailable, "The call cannot be sent now", typeReduced},
}

// TypeURI returns the problem type of a code, or of a ticket's error code.
func TypeURI(code string) string {
	if typ := Kinds[code].typ; typ != "" {
		return typ
	}
	return "/problems/" + strings.ReplaceAll(code, "_", "-")
}

// AuthFailuresPolicy is in [Error.Violated] after too many failed authentications.
const AuthFailuresPolicy = "auth-failures"
