package egress

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

// Header is one HTTP header.
type Header struct{ Name, Value string }

// Credential is a header whose value is a secret.
type Credential struct {
	Name  string
	Value Secret
}

const (
	maxHeaders     = callcheck.MaxHeaders
	maxHeaderBytes = callcheck.MaxHeaderBytes
	maxHeaderTotal = callcheck.MaxHeaderTotal
)

// requestHeaders are the headers that a caller may send to any upstream. They describe the request and its body. Vendor
// headers are listed for each upstream.
var requestHeaders = []string{
	"Accept", "Accept-Language", "Cache-Control", "Content-Digest", "Content-Disposition", "Content-Encoding",
	"Content-Language", "Content-Md5", "Content-Type", "Digest", "Idempotency-Key", "If-Match", "If-Modified-Since",
	"If-None-Match", "If-Range", "If-Unmodified-Since", "Pragma", "Prefer", "Range", "Repr-Digest", "Request-Id",
	"Traceparent", "Tracestate", "X-Correlation-Id", "X-Idempotency-Key", "X-Request-Id",
}

// AllowedRequestHeader reports whether a caller may send a header. It must be in the default list or in also, the
// upstream's own list, and must not be forbidden. Case is ignored. Names in also may have wildcards, such as x-amz-*. A
// wildcard never matches a header that carries a credential.
func AllowedRequestHeader(name string, also ...string) bool {
	if !httpguts.ValidHeaderFieldName(name) || callcheck.Forbidden(name) {
		return false
	}
	return slices.Contains(requestHeaders, http.CanonicalHeaderKey(name)) || callcheck.Listed(also, name)
}

// CheckHeaders refuses headers that AllowedRequestHeader refuses, values that are not printable ASCII, and repeated
// headers where a server might read either value. It allows 64 headers of 8 KiB each, and 32 KiB in all. Errors wrap
// ErrRequest, and name a header only if its name is valid.
func CheckHeaders(headers []Header, also ...string) error {
	converted := make([]approvals.Header, len(headers))
	for i, h := range headers {
		converted[i] = approvals.Header{Name: h.Name, Value: h.Value}
	}
	if err := callcheck.Headers(converted); err != nil {
		return err
	}
	for _, h := range headers {
		if !AllowedRequestHeader(h.Name, also...) {
			return refuse("header %s is not allowed", http.CanonicalHeaderKey(h.Name))
		}
	}
	return nil
}

func plainValue(value string) bool { return callcheck.PlainValue(value) }

func containsHeader(names []string, canonical string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return http.CanonicalHeaderKey(name) == canonical })
}

// responseHeaders are the response headers that are kept by default.
var responseHeaders = []string{
	"Content-Disposition", "Content-Encoding", "Content-Language", "Content-Location", "Content-Type", "Date", "Etag",
	"Last-Modified", "Link", "Location", "Ratelimit", "Ratelimit-Policy", "Request-Id", "Retry-After",
	"X-Correlation-Id", "X-Request-Id",
}

// keptHeaders returns the allowed headers of a response, sorted by name, within the limits of request headers. A header
// that does not fit or is malformed is left out, so that it cannot cost the whole response.
func keptHeaders(resp *http.Response, allowed []string, scrub scrubber) (kept []Header, scrubbed bool) {
	total := 0
	for _, name := range keptNames(resp, allowed) {
		for _, value := range resp.Header.Values(name) {
			total += len(name) + len(value)
			if len(value) > maxHeaderBytes || total > maxHeaderTotal || len(kept) == maxHeaders || !httpguts.ValidHeaderFieldValue(value) {
				continue
			}
			clean, changed := scrub.text(value)
			kept, scrubbed = append(kept, Header{Name: name, Value: clean}), scrubbed || changed
		}
	}
	slices.SortStableFunc(kept, func(a, b Header) int { return strings.Compare(a.Name, b.Name) })
	return kept, scrubbed
}

// allHeaders returns every header of a response, sorted by name. The transport has bounded their size.
func allHeaders(resp *http.Response, scrub scrubber) (all []Header) {
	for _, name := range slices.Sorted(maps.Keys(resp.Header)) {
		cleanName, _ := scrub.text(name)
		for _, value := range resp.Header[name] {
			clean, _ := scrub.text(value)
			all = append(all, Header{Name: cleanName, Value: clean})
		}
	}
	return all
}

// keptNames lists the headers to keep. Those matched only by a wildcard come last, so they are the first to be left out.
// Headers that say how to read the body are always kept, and so is the length in a response to HEAD.
func keptNames(resp *http.Response, allowed []string) []string {
	if allowed == nil {
		allowed = responseHeaders
	}
	names := callcheck.BodyHeaders()
	for _, name := range allowed {
		if name = http.CanonicalHeaderKey(name); !callcheck.Withheld(name) {
			names = append(names, name)
		}
	}
	if resp.Request.Method == http.MethodHead {
		names = append(names, "Content-Length")
	}
	slices.Sort(names)
	names = slices.Compact(names)
	patterns := slices.DeleteFunc(slices.Clone(allowed), func(entry string) bool { return entry == callcheck.AllHeaders })
	all := len(patterns) < len(allowed)
	for _, name := range slices.Sorted(maps.Keys(resp.Header)) {
		passes := all && callcheck.SafeToPass(name) && !httpguts.HeaderValuesContainsToken(resp.Header["Connection"], name)
		if (passes || callcheck.MatchesWildcard(patterns, name)) && !callcheck.Withheld(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// routineHeaders are in most responses, and no client misses them.
var routineHeaders = []string{"Connection", "Content-Length", "Date", "Keep-Alive", "Server", "Transfer-Encoding"}

// withDroppedNames adds a header that names those of a response which were not kept, if there are any.
func withDroppedNames(kept []Header, resp *http.Response, scrub scrubber) []Header {
	dropped := slices.DeleteFunc(slices.Sorted(maps.Keys(resp.Header)), func(name string) bool {
		return slices.Contains(routineHeaders, name) || slices.ContainsFunc(kept, func(h Header) bool { return h.Name == name })
	})
	if len(dropped) == 0 {
		return kept
	}
	names, _ := scrub.text(callcheck.JoinNames(dropped))
	return append(kept, Header{Name: callcheck.DroppedResponseHeaders, Value: names})
}

// callbackHeaders cannot be set by an endpoint's configuration. They frame the message or are covered by its signature.
var callbackHeaders = []string{
	"Accept-Encoding", "Connection", "Content-Digest", "Content-Encoding", "Content-Length", "Content-Type", "Expect", "Host",
	"Keep-Alive", "Te", "Trailer", "Traceparent", "Transfer-Encoding", "Upgrade", "User-Agent",
}

var callbackPrefixes = []string{"Countersign-", "Proxy-", "Sec-", "Signature", "Webhook-"}

// CheckCallbackHeader checks the name of a header that an endpoint's configuration adds to callbacks. It must be a
// valid token, and not a header that Countersign sets. Errors wrap ErrRequest.
func CheckCallbackHeader(name string) error {
	canonical := http.CanonicalHeaderKey(name)
	switch {
	case !httpguts.ValidHeaderFieldName(name):
		return refuse("a header name is not a token")
	case slices.Contains(callbackHeaders, canonical), slices.ContainsFunc(callbackPrefixes, func(prefix string) bool { return strings.HasPrefix(canonical, prefix) }):
		return refuse("header %s is reserved in callbacks", canonical)
	}
	return nil
}

func checkCallbackCredential(c Credential) error {
	if err := CheckCallbackHeader(c.Name); err != nil {
		return err
	}
	if value := c.Value.reveal(); value == "" || !plainValue(value) || len(value) > maxHeaderBytes {
		return refuse("header %s must have a value of printable ASCII", http.CanonicalHeaderKey(c.Name))
	}
	return nil
}
