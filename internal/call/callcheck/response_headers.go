package callcheck

import (
	"net/textproto"
	"slices"
	"strings"
)

const (
	// AllHeaders is the entry of response_headers that passes every header for which [SafeToPass] is true.
	AllHeaders = "*"
	// DroppedResponseHeaders names the headers of an upstream's response that were not kept.
	DroppedResponseHeaders = "Countersign-Dropped-Response-Headers"
	// maxNamesBytes bounds a list of names. Reverse proxies often allow only 4 KiB for all response headers.
	maxNamesBytes = 1024
)

// originHeaders would act on the gate's own origin: in a browser, a cache or a reverse proxy. A challenge would make a
// client take its Countersign key to the upstream's login.
var originHeaders = []string{
	"accept-ch", "access-control-*", "alt-svc", "authentication-info", "clear-site-data", "content-security-policy*", "critical-ch",
	"cross-origin-*", "document-policy", "edge-control", "expect-ct", "feature-policy", "nel", "origin-agent-cluster", "origin-trial",
	"permissions-policy", "public-key-pins*", "referrer-policy", "refresh", "report-to", "reporting-endpoints", "service-worker-allowed",
	"set-login", "speculation-rules", "strict-transport-security", "surrogate-control", "timing-allow-origin", "www-authenticate",
	"x-accel-*", "x-frame-options", "x-lighttpd-send-file", "x-permitted-cross-domain-policies", "x-reproxy-url", "x-sendfile*",
	"x-xss-protection", "*-cache-control",
}

// pagingWords mark a token that leads to the next page, and is no credential.
var pagingWords = []string{"continuation", "cursor", "next", "page", "scroll", "sync"}

// SafeToPass reports whether a response header is neither a credential nor meant for the upstream's own origin.
func SafeToPass(name string) bool {
	name = Normalize(name)
	pages := slices.ContainsFunc(pagingWords, func(word string) bool { return strings.Contains(name, word) })
	credential := LooksLikeCredential(name) && !pages
	return !credential && !slices.Contains(originHeaders, name) && !MatchesWildcard(originHeaders, name)
}

// JoinNames returns the value of a header that lists other headers. A list that is too long ends with "...".
func JoinNames(names []string) string {
	size := 0
	for i, name := range names {
		if size += len(name) + len(", "); size > maxNamesBytes {
			return strings.Join(append(names[:i:i], "..."), ", ")
		}
	}
	return strings.Join(names, ", ")
}

// withheldHeaders are never kept, because they belong to our connection or our session with the upstream.
var withheldHeaders = []string{
	"Connection", "Content-Length", "Keep-Alive", "Set-Cookie", "Set-Cookie2", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
}

// Withheld reports whether a header is never kept. That includes those that would pass for Countersign's own.
func Withheld(canonical string) bool {
	return slices.Contains(withheldHeaders, canonical) ||
		strings.HasPrefix(canonical, "Countersign-") || strings.HasPrefix(canonical, "Proxy-")
}

// BodyHeaders say how to read a body, so they are always kept.
func BodyHeaders() []string { return []string{"Content-Encoding", "Content-Range"} }

// WithImplied adds to an upstream's response_headers those that some APIs use in place of Location. In the configured list,
// they would change the upstream's digest.
func WithImplied(listed []string) []string {
	if !slices.Contains(listed, "location") {
		return listed
	}
	return append(slices.Clip(listed), "azure-asyncoperation", "operation-location")
}

// KeepsResponseHeader reports whether an upstream with these response_headers stores a header.
func KeepsResponseHeader(listed []string, name string) bool {
	matches := func(entry string) bool {
		if entry == AllHeaders {
			return SafeToPass(name)
		}
		return strings.EqualFold(entry, name) || MatchesWildcard([]string{entry}, name)
	}
	return !Withheld(textproto.CanonicalMIMEHeaderKey(name)) && slices.ContainsFunc(append(BodyHeaders(), WithImplied(listed)...), matches)
}
