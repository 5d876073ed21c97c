package callcheck

import (
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"countersign/approvals"
)

// Limits on the headers of one message: their number, the bytes of each, and the bytes of all.
const (
	MaxHeaders     = 64
	MaxHeaderBytes = 8 << 10
	MaxHeaderTotal = 32 << 10
)

// listHeaders may appear more than once; of any other header two values mean two readings.
var listHeaders = []string{
	"Accept", "Accept-Language", "Cache-Control", "If-Match", "If-None-Match", "Prefer", "Tracestate",
}

// forbiddenHeaders are not a caller's to set, even if the operator lists them: they frame the message, say who is
// calling or from where, or make the server act on another method, path or user than the approved one.
var forbiddenHeaders = []string{
	"Accept-Encoding", "Alt-Svc", "Authorization", "Cf-Connecting-Ip", "Client-Ip", "Connection", "Content-Length",
	"Cookie", "Cookie2", "Early-Data", "Expect", "Fastly-Client-Ip", "Forwarded", "Front-End-Https", "Host",
	"Http2-Settings", "Keep-Alive", "Max-Forwards", "Proxy", "Remote-Addr", "Remote-User", "Set-Cookie", "Te", "Trailer",
	"Transfer-Encoding", "True-Client-Ip", "Upgrade", "User-Agent", "Via", "X-Arr-Ssl", "X-Authenticated-User",
	"X-Client-Ip", "X-Cluster-Client-Ip", "X-Host", "X-Http-Method", "X-Http-Method-Override", "X-Method-Override",
	"X-Original-Host", "X-Original-Method", "X-Original-Uri", "X-Original-Url", "X-Override-Url", "X-Real-Ip",
	"X-Remote-User", "X-Rewrite-Url", "X-Scheme", "X-Wap-Profile",
}

var forbiddenPrefixes = []string{"Countersign-", "Impersonate-", "Proxy-", "Sec-", "X-Envoy-", "X-Forwarded"}

// Forbidden reports whether no caller may set the header, whatever the configuration says.
func Forbidden(name string) bool {
	canonical := http.CanonicalHeaderKey(name)
	return slices.Contains(forbiddenHeaders, canonical) ||
		slices.ContainsFunc(forbiddenPrefixes, func(prefix string) bool { return strings.HasPrefix(canonical, prefix) })
}

// Repeatable reports whether several lines of the header mean the same as one joined by commas (RFC 9110 section 5.3).
func Repeatable(name string) bool {
	return slices.Contains(listHeaders, http.CanonicalHeaderKey(name))
}

// Headers refuses forbidden headers, values that are not printable ASCII, repeated headers that a server could read in
// two ways, and headers beyond the limits.
func Headers(headers []approvals.Header) error {
	if len(headers) > MaxHeaders {
		return refuse("more than %d headers", MaxHeaders)
	}
	total, seen := 0, make(map[string]bool, len(headers))
	for _, h := range headers {
		total += len(h.Name) + len(h.Value)
		if len(h.Name)+len(h.Value) > MaxHeaderBytes || total > MaxHeaderTotal {
			return refuse("headers are larger than %d bytes each or %d in all", MaxHeaderBytes, MaxHeaderTotal)
		}
		if err := header(h); err != nil {
			return err
		}
		canonical := http.CanonicalHeaderKey(h.Name)
		if seen[canonical] && !Repeatable(canonical) {
			return refuse("header %s appears twice", canonical)
		}
		seen[canonical] = true
	}
	return nil
}

func header(h approvals.Header) error {
	switch {
	case !httpguts.ValidHeaderFieldName(h.Name):
		return refuse("a header name is not a token")
	case Forbidden(h.Name):
		return refuse("header %s is not allowed", http.CanonicalHeaderKey(h.Name))
	case !PlainValue(h.Value):
		return refuse("header %s must have a value of printable ASCII", http.CanonicalHeaderKey(h.Name))
	}
	return nil
}

// PlainValue is stricter than RFC 9110: no bytes over 0x7E, which are shown in one way and read in another, and no
// blanks at the ends, which net/http would cut off.
func PlainValue(value string) bool {
	if strings.Trim(value, " \t") != value || !httpguts.ValidHeaderFieldValue(value) {
		return false
	}
	return !strings.ContainsFunc(value, func(r rune) bool { return r > '~' })
}
