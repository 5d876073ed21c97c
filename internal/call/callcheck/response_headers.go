package callcheck

import (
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
