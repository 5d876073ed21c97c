package webapi

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/wire"
)

// Class tells the caller what to do about a failed call.
type Class string

const (
	// Permanent means that this call will never work: give up this delivery.
	Permanent Class = "permanent"
	// App means that no call will work until an operator fixes the app or its token: stop and alert.
	App Class = "app"
	// Retryable means that it was not done, or may be done twice without harm: try again.
	Retryable Class = "retryable"
	// Ambiguous means that a message may have been posted: find out before posting again.
	Ambiguous Class = "ambiguous"
	// RateLimited means to wait for Error.RetryAfter. A message may still have been posted, so check before posting
	// again.
	RateLimited Class = "rate_limited"
)

// Error is a failed call to Slack. It never holds the token.
type Error struct {
	Class Class
	// Method is the Web API method, or "response_url".
	Method string
	// Code is Slack's error code, such as "channel_not_found", or a local one: "http_503", "network", "timeout",
	// "canceled", "bad_answer", "empty_answer", "refused_here", "too_many_pages" or "no_token".
	Code string
	// RetryAfter is set with RateLimited. It is Slack's Retry-After, capped at an hour, or a minute if Slack sent none.
	RetryAfter time.Duration
	// Details holds up to 20 of Slack's explanations, such as which block is invalid. They may repeat the request, so
	// only log them.
	Details []string

	cause error
}

// SlackCode returns Code, for a package that does not import this one.
func (e *Error) SlackCode() string { return e.Code }

// SlackRetryAfter returns e.RetryAfter, likewise.
func (e *Error) SlackRetryAfter() time.Duration { return e.RetryAfter }

// Error names the method, the class and the code.
func (e *Error) Error() string {
	text := "slack " + e.Method + ": " + e.Code + " (" + string(e.Class) + ")"
	if e.cause != nil {
		text += ": " + e.cause.Error()
	}
	if e.Code == "missing_scope" {
		text += ": " + e.scopeAdvice()
	}
	return text
}

func (e *Error) scopeAdvice() string {
	scope := "the scopes that countersign slack manifest lists"
	for _, detail := range e.Details {
		if needed, found := strings.CutPrefix(detail, "needed: "); found && scopePattern.MatchString(needed) {
			scope = "the scope " + needed
		}
	}
	return "add " + scope + " under OAuth & Permissions in the app's settings, and reinstall the app"
}

var scopePattern = regexp.MustCompile(`^[a-z_.:,]{1,200}$`)

// BlocksRejected reports whether a message or a dialog was refused because of its blocks or its size.
func BlocksRejected(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Class != Permanent {
		return false
	}
	ofView := e.Code == "invalid_arguments" && strings.HasPrefix(e.Method, "views.")
	return ofView || strings.HasPrefix(e.Code, "invalid_blocks") ||
		slices.Contains([]string{"msg_blocks_too_long", "msg_too_long", "block_mismatch", "view_too_large", "refused_here"}, e.Code)
}

// Unwrap returns the cause, or nil.
func (e *Error) Unwrap() error { return e.cause }

const (
	unknownRetryAfter = time.Minute
	maxRetryAfter     = time.Hour
)

// tokenCodes are the errors with which Slack refuses a token for every method.
var tokenCodes = []string{
	"invalid_auth", "not_authed", "account_inactive", "token_revoked", "token_expired", "accesslimited",
	// Token refresh errors: the stored refresh token no longer works.
	"invalid_refresh_token", "invalid_client_id", "bad_client_secret", "token_rotation_not_enabled", "invalid_grant",
}

// appCodes are the errors after which no call works until an operator acts.
var appCodes = append([]string{
	"missing_scope", "not_allowed_token_type", "org_login_required", "enterprise_is_restricted",
}, tokenCodes...)

// CodeNoWorkspace is Slack's error for a workspace of an organisation that has not added the app. The others still work.
const CodeNoWorkspace = "team_access_not_granted"

// LacksWorkspace reports whether a call failed with [CodeNoWorkspace].
func LacksWorkspace(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == CodeNoWorkspace
}

// BlamesApp reports whether a stored description of a failure has a code with which Slack rejects the app or its token.
func BlamesApp(description string) bool {
	has := func(code string) bool { return strings.Contains(description, code) }
	return slices.ContainsFunc(appCodes, has) || has("no_token") || has("tokens_revoked") || has("app_uninstalled")
}

// RefusesToken reports whether Slack has refused a call's token, or the renewal of that token.
func RefusesToken(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Class == App && (e.Code == "no_token" || slices.Contains(tokenCodes, e.Code))
}

// ambiguousCodes lists the errors after which a message may still have been posted.
var ambiguousCodes = []string{
	"internal_error", "fatal_error", "service_unavailable", "request_timeout", "duplicate_message",
	"duplicate_message_not_found", "duplicate_channel_not_found",
}

// temporaryCodes lists the temporary errors after which nothing was done.
var temporaryCodes = []string{"team_added_to_org", "update_failed", "external_channel_migrating"}

// classify turns a call's error into an Error. once is true if the call is not idempotent.
func classify(method string, once bool, err error) *Error {
	e := &Error{Method: method, cause: err}
	var (
		limited *slackgo.RateLimitedError
		said    slackgo.SlackErrorResponse
		status  slackgo.StatusCodeError
	)
	var unmade *tokenError
	switch {
	case errors.As(err, &unmade):
		e.classifyUnsent(unmade)
	case errors.Is(err, errEmpty):
		e.Class, e.Code, e.cause = classIfUnsure(once), "empty_answer", nil
	case errors.As(err, &limited):
		e.classifyRateLimit("ratelimited", limited.RetryAfter)
	case errors.As(err, &said):
		e.classifyCode(said, once)
	case errors.As(err, &status):
		e.classifyStatus(status.Code, once)
	default:
		e.classifyTransport(err, once)
	}
	return e
}

// classifyUnsent classifies a call that was never sent because no token was available.
func (e *Error) classifyUnsent(err *tokenError) {
	var said *Error
	e.Class, e.Code = Retryable, "no_token"
	if errors.As(err.cause, &said) && said.Class == App {
		e.Class, e.Details = App, []string{said.Method + ": " + said.Code} // the cause, for the operator
	}
}

func (e *Error) classifyRateLimit(code string, after time.Duration) {
	if after <= 0 {
		after = unknownRetryAfter
	}
	e.Class, e.Code, e.RetryAfter = RateLimited, code, min(after, maxRetryAfter)
}

var codePattern = regexp.MustCompile(`^[a-z0-9_.:-]{1,80}$`)

// classifyCode classifies a response with ok:false.
func (e *Error) classifyCode(r slackgo.SlackErrorResponse, once bool) {
	e.cause = nil // keeps only the code, and nothing else of the response
	e.Code = r.Err
	if !codePattern.MatchString(e.Code) {
		e.Code = "unreadable_code"
	}
	e.Details = r.ResponseMetadata.Messages[:min(len(r.ResponseMetadata.Messages), 20)]
	if r.Needed != "" {
		e.Details = append(slices.Clone(e.Details), "needed: "+r.Needed, "provided: "+r.Provided)
	}
	switch {
	case e.Code == "ratelimited" || e.Code == "rate_limited" || e.Code == "message_limit_exceeded":
		e.classifyRateLimit(e.Code, 0)
	case slices.Contains(appCodes, e.Code):
		e.Class = App
	case slices.Contains(ambiguousCodes, e.Code):
		e.Class = classIfUnsure(once)
	case slices.Contains(temporaryCodes, e.Code):
		e.Class = Retryable
	default:
		e.Class = Permanent
	}
}

// classifyStatus classifies a response that is not 200. Slack itself sends only 429 and server errors. Other statuses come from
// a proxy.
func (e *Error) classifyStatus(code int, once bool) {
	switch {
	case code == http.StatusTooManyRequests:
		e.classifyRateLimit("http_429", 0)
		return
	case code >= 500 || code == http.StatusRequestTimeout:
		e.Class = classIfUnsure(once)
	default:
		e.Class = Retryable
	}
	e.Code = "http_" + strconv.Itoa(code)
}

// classifyTransport classifies a call without a readable response.
func (e *Error) classifyTransport(err error, once bool) {
	var (
		syntax *json.SyntaxError
		kind   *json.UnmarshalTypeError
		dial   *net.OpError
		name   *net.DNSError
	)
	e.Class = classIfUnsure(once)
	switch {
	case errors.As(err, &syntax), errors.As(err, &kind), errors.Is(err, errTooLong), errors.Is(err, errNoResponse):
		e.Code = "bad_answer"
	case errors.Is(err, context.DeadlineExceeded):
		e.Code = "timeout"
	case errors.Is(err, context.Canceled):
		e.Code = "canceled"
	case errors.As(err, &name), errors.As(err, &dial) && dial.Op == "dial":
		e.Class, e.Code = Retryable, "network" // nothing left this machine
	default:
		e.Code = "network"
	}
}

func classIfUnsure(once bool) Class {
	if once {
		return Ambiguous
	}
	return Retryable
}

// invalidCall returns the error for an invalid call, which is not sent.
func invalidCall(method string, cause error) *Error {
	return &Error{Class: Permanent, Method: method, Code: "refused_here", cause: cause}
}

// mask masks the given tokens, and anything that looks like a token, in the error's texts.
func (e *Error) mask(tokens []wire.Secret) *Error {
	clean := func(s string) string {
		for _, token := range tokens {
			s = strings.ReplaceAll(s, string(token), wire.Masked)
		}
		return tokenPattern.ReplaceAllString(s, wire.Masked)
	}
	if e.cause != nil && clean(e.cause.Error()) != e.cause.Error() {
		e.cause = errors.New(clean(e.cause.Error()))
	}
	for i, d := range e.Details {
		e.Details[i] = clean(d)
	}
	e.Code = clean(e.Code)
	return e
}

// tokenPattern matches bot, app, rotating and refresh tokens.
var tokenPattern = regexp.MustCompile(`xox[a-z]\.?[A-Za-z0-9.-]*-[A-Za-z0-9-]+|xapp-[A-Za-z0-9-]+`)
