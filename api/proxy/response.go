package proxy

import (
	"maps"
	"net/http"
	"strings"

	"countersign/api/exchange"
	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

// SetResponseHeaders replaces the headers in h with the upstream's, except DroppedHeaders, and forbids shared caching.
func SetResponseHeaders(h http.Header, method string, upstream []approvals.Header) {
	maps.DeleteFunc(h, func(name string, _ []string) bool { return name != DroppedHeaders })
	for _, f := range upstream {
		lengthOfHead := method == http.MethodHead && strings.EqualFold(f.Name, "Content-Length")
		if Forwardable(f.Name) || lengthOfHead || f.Name == callcheck.DroppedResponseHeaders { // egress wrote that one
			h.Add(f.Name, f.Value)
		}
	}
	if h.Get("Content-Type") == "" {
		h["Content-Type"] = nil // or net/http would guess one
	}
	if !unshared(h.Values("Cache-Control")) {
		h.Set("Cache-Control", "no-store")
	}
}

// Forwardable reports whether a header of an upstream's response may reach the client. Framing headers and
// Countersign's own may not.
func Forwardable(name string) bool {
	switch strings.ToLower(name) {
	case "connection", "content-length", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade":
		return false
	}
	return !exchange.IsOwn(name)
}

// Bodiless reports whether a response has no body, whatever the upstream sent (RFC 9110 section 6.4.1).
func Bodiless(method string, status int) bool {
	return method == http.MethodHead || status == http.StatusNoContent || status == http.StatusNotModified
}

// unshared reports whether Cache-Control forbids shared caching. A shared cache would serve the
// response to other clients without a key or a ticket.
func unshared(cacheControl []string) bool {
	for _, directive := range splitList(strings.Join(cacheControl, ", ")) {
		if strings.EqualFold(directive, "private") || strings.EqualFold(directive, "no-store") {
			return true
		}
	}
	return false
}
