package egress

import (
	"net/http"
	"strconv"
	"time"
)

// RateLimit is what the headers of a response say about a rate limit.
type RateLimit struct {
	// Announced means that the response has Retry-After, or X-RateLimit-Remaining: 0.
	Announced bool
	// RetryAfter is the wait in Retry-After. Reset is the time until X-RateLimit-Reset, if that is a Unix time and no
	// requests remain. Each is zero if it is missing or has passed.
	RetryAfter, Reset time.Duration
}

func rateLimitOf(resp *http.Response, now time.Time) RateLimit {
	after, exhausted := resp.Header.Get("Retry-After"), resp.Header.Get("X-Ratelimit-Remaining") == "0"
	if !exhausted && (after == "" || resp.StatusCode < http.StatusBadRequest) { // GraphQL reports an exhausted limit with 200
		return RateLimit{}
	}
	if theirs, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		now = theirs // the upstream's clock may differ from ours
	}
	limit := RateLimit{Announced: true, RetryAfter: retryAfter(after, now)}
	if fraction, err := time.ParseDuration(after + "s"); err == nil && limit.RetryAfter == 0 { // such as 2.0
		limit.RetryAfter = min(max(fraction, 0), maxRetryAfter)
	}
	if reset, err := strconv.ParseInt(resp.Header.Get("X-Ratelimit-Reset"), 10, 64); err == nil && exhausted {
		limit.Reset = min(max(time.Unix(reset, 0).Sub(now), 0), maxRetryAfter)
	}
	return limit
}
