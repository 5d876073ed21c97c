package mcpclient

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"countersign/internal/egress"
	"countersign/internal/mcp/mcptool"
	"countersign/internal/mcp/toolcall"
)

// JSON-RPC error codes.
const (
	codeMethodNotFound = -32601
	codeInvalidParams  = -32602
	codeInternal       = -32603
)

// Error is a failed request other than a tool call. Its text contains no credential.
type Error struct {
	// Outcome is the result of the HTTP exchange.
	Outcome egress.Outcome
	// Message is that of the server's JSON-RPC error, or "". It is for operators, not for callers.
	Message string

	text      string
	permanent bool
}

func (e *Error) Error() string { return e.text }

// Is matches [toolcall.ErrPermanent] if waiting will not help.
func (e *Error) Is(target error) bool { return e.permanent && target == toolcall.ErrPermanent }

// isRejection reports whether the server responded, but not with a result.
func isRejection(err error) bool {
	failed, ok := errors.AsType[*Error](err)
	return ok && failed.Outcome.Kind == egress.Answered
}

// failure describes a request that got no result.
func failure(method string, got egress.Outcome, read readState, base *url.URL) *Error {
	why, permanent := cause(got, read, base)
	e := &Error{Outcome: got, text: method + " failed: " + why, permanent: permanent}
	if read.reply != nil {
		e.Message = read.reply.rpcError().Message
	}
	return e
}

func cause(got egress.Outcome, read readState, base *url.URL) (why string, permanent bool) {
	switch contentType := strings.ToLower(headerValue(got.Headers, "Content-Type")); {
	case got.ErrorClass == egress.ErrorTLS:
		return "the TLS handshake failed; check base_url, ca and certificate", true
	case got.Kind != egress.Answered:
		return "there was no response (" + got.ErrorClass + ")", got.ErrorClass == egress.ErrorInvalid || got.ErrorClass == egress.ErrorBlocked
	case got.Status == http.StatusServiceUnavailable && read.reply != nil && strings.HasPrefix(read.reply.rpcError().Message, mcptool.KeepsExiting):
		status := cmp.Or(exitStatus.FindString(read.reply.rpcError().Message), "no exit status")
		return mcptool.KeepsExiting + " (" + status + "); see the output of countersign mcp expose", true
	case !got.Success:
		return statusCause(got, base)
	case read.tooLarge:
		return fmt.Sprintf("the response is larger than %d bytes", maxListBytes), true
	case read.reply == nil && (got.Truncated || strings.HasPrefix(contentType, "text/event-stream")):
		return "the response ended before the result", false
	case read.reply == nil:
		return fmt.Sprintf("the response has status %d and type %.40q, but no MCP result; %s", got.Status, contentType, checkEndpoint), true
	case read.reply.Error == nil:
		return "the result is invalid or too complex", true
	}
	code := read.reply.rpcError().Code
	if code == codeMethodNotFound {
		return "the server does not have that method", true
	}
	const timedOut = -32001 // as the SDKs report it. Servers use the codes above it for anything, like codeInternal.
	return fmt.Sprintf("the server responded with error %d", code), code < timedOut && code != codeInternal
}

// exitStatus finds the only part of a server's message that callers may see.
var exitStatus = regexp.MustCompile(`exit status \d{1,10}|signal: [a-z ]{1,30}[a-z]`)

const checkEndpoint = "base_url must be a Streamable HTTP endpoint, not a web page or the older /sse"

func statusCause(got egress.Outcome, base *url.URL) (why string, permanent bool) {
	why = fmt.Sprintf("the server responded with status %d", got.Status)
	if to := redirectOf(got, base); to != nil {
		to.User, to.RawQuery, to.Fragment = nil, "", ""
		return fmt.Sprintf("the server redirects to %.200s; if that is the MCP server, use it as base_url", to), true
	}
	switch got.Status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return why + "; check the upstream's credentials", true
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return why + "; " + checkEndpoint, true
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooEarly, http.StatusTooManyRequests:
		return why, false
	}
	return why, got.Status < http.StatusInternalServerError || got.Status == http.StatusNotImplemented
}

// redirectOf returns the address to which a response redirects, or nil.
func redirectOf(got egress.Outcome, base *url.URL) *url.URL {
	location := headerValue(got.Headers, "Location")
	if got.Status < http.StatusMultipleChoices || got.Status >= http.StatusBadRequest || location == "" {
		return nil
	}
	to, _ := base.Parse(location) // nil if it is malformed
	return to
}
