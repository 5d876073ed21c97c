package preset

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// ProblemFormat is the error format of Countersign's own API. Package api writes it.
const ProblemFormat = "problem"

// Error is an error of Countersign itself, not of the upstream.
type Error struct {
	Status int
	// Code is the problem code, such as "denied".
	Code      string
	Message   string
	RequestID string
	// Retry says that the client should repeat the request by itself.
	Retry bool
}

// format sets the headers of an error response, and returns its body.
type format func(h http.Header, e Error, r *http.Request) []byte

var formats = map[string]format{
	"stripe": stripeError, "github": githubError, "gitlab": gitlabError, "openai": openAIError,
	"anthropic": anthropicError, "aws": awsError, "kubernetes": kubernetesError, "vault": vaultError,
}

// ErrorFormats lists the error formats in alphabetical order.
func ErrorFormats() []string {
	names := append(slices.Collect(maps.Keys(formats)), ProblemFormat)
	slices.Sort(names)
	return names
}

// Render sets the headers of the error response to a request, and returns its body. The name is one of
// [ErrorFormats], other than [ProblemFormat].
func Render(name string, h http.Header, e Error, r *http.Request) []byte {
	return formats[name](h, e, r)
}

// FinalStatus returns the status for a call without a response, which the SDKs of an error format do not retry.
func FinalStatus(format string) int {
	if format == "github" { // Octokit's retry plugin retries 424, and programs read GitHub's 422 as "already exists"
		return http.StatusBadRequest
	}
	return http.StatusFailedDependency
}

type object = map[string]any

func jsonBody(h http.Header, body object) []byte {
	h.Set("Content-Type", "application/json")
	text, _ := json.Marshal(body) // strings and numbers always encode
	return text
}

// snakeCode and camelCode prefix the code, so that a program cannot mistake it for one of the upstream's.
func (e Error) snakeCode() string { return "countersign_" + e.Code }

func (e Error) camelCode() string {
	var b strings.Builder
	for word := range strings.SplitSeq(e.snakeCode(), "_") {
		b.WriteString(strings.ToUpper(word[:1]) + word[1:])
	}
	return b.String()
}

// commonType is the error type that Stripe and OpenAI use for a status.
func (e Error) commonType() string {
	if e.Status >= http.StatusInternalServerError {
		return "api_error"
	}
	return "invalid_request_error"
}

func stripeError(h http.Header, e Error, _ *http.Request) []byte {
	h.Set("Stripe-Should-Retry", strconv.FormatBool(e.Retry))
	h.Set("Request-Id", e.RequestID)
	return jsonBody(h, object{"error": object{"type": e.commonType(), "code": e.snakeCode(), "message": e.Message}})
}

func githubError(h http.Header, e Error, _ *http.Request) []byte {
	return jsonBody(h, object{"message": e.Message, "status": strconv.Itoa(e.Status), "code": e.snakeCode()})
}

func gitlabError(h http.Header, e Error, _ *http.Request) []byte {
	return jsonBody(h, object{"message": e.Message})
}

func vaultError(h http.Header, e Error, _ *http.Request) []byte {
	return jsonBody(h, object{"errors": []string{e.Message}})
}

func openAIError(h http.Header, e Error, _ *http.Request) []byte {
	h.Set("X-Should-Retry", strconv.FormatBool(e.Retry))
	return jsonBody(h, object{"error": object{"type": e.commonType(), "code": e.snakeCode(), "message": e.Message, "param": nil}})
}

var anthropicTypes = map[int]string{
	http.StatusUnauthorized: "authentication_error", http.StatusForbidden: "permission_error", http.StatusNotFound: "not_found_error",
	http.StatusRequestEntityTooLarge: "request_too_large", http.StatusTooManyRequests: "rate_limit_error",
}

func anthropicError(h http.Header, e Error, _ *http.Request) []byte {
	h.Set("X-Should-Retry", strconv.FormatBool(e.Retry))
	h.Set("Request-Id", e.RequestID)
	typ, known := anthropicTypes[e.Status]
	if !known {
		typ = e.commonType()
	}
	return jsonBody(h, object{"type": "error", "error": object{"type": typ, "message": e.Message}, "request_id": e.RequestID})
}

// kubernetesReasons are the standard reasons on which clients act. 422 is left out: for "Invalid", kubectl expects a
// list of fields.
var kubernetesReasons = map[int]string{
	http.StatusBadRequest: "BadRequest", http.StatusUnauthorized: "Unauthorized", http.StatusForbidden: "Forbidden",
	http.StatusNotFound: "NotFound", http.StatusMethodNotAllowed: "MethodNotAllowed",
	http.StatusRequestEntityTooLarge: "RequestEntityTooLarge", http.StatusTooManyRequests: "TooManyRequests",
	http.StatusInternalServerError: "InternalError", http.StatusServiceUnavailable: "ServiceUnavailable",
}

func kubernetesError(h http.Header, e Error, _ *http.Request) []byte {
	reason, known := kubernetesReasons[e.Status]
	if !known {
		reason = e.camelCode()
	}
	return jsonBody(h, object{
		"kind": "Status", "apiVersion": "v1", "metadata": object{}, "status": "Failure", "message": e.Message, "reason": reason, "code": e.Status,
	})
}
