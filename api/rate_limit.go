package api

import (
	"fmt"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/exchange"
	"countersign/internal/concurrency/ratelimit"
	"countersign/internal/web/problem"
	"countersign/policy"
)

// class is a group of requests that share a rate limit.
type class string

const (
	// reads are all requests of a caller except submits.
	reads class = ""
	// submits are the requests that open tickets, including proxied ones.
	submits class = "submit"
	// personRequests are all requests of a person.
	personRequests class = "person"
)

// name returns the policy name for the RateLimit headers.
func (c class) name() string {
	if c == reads {
		return "read"
	}
	return string(c)
}

// personRate limits the requests of one person. It leaves room for a script that polls.
var personRate = policy.Rate{N: 1200, Per: time.Minute}

// loggedRefusals limits the log lines for one client's requests over its rate limit. A flood would otherwise fill the
// log, and other requests would wait for the log's lock. Metrics count every refusal.
var loggedRefusals = policy.Rate{N: 10, Per: time.Second}

// maxBuckets bounds the rate limit buckets of callers, people and endpoints. Each process counts for itself.
const maxBuckets = 100_000

// bucket identifies one rate limit bucket.
type bucket struct {
	class class
	who   string
}

func (s *Server) take(b bucket, limit policy.Rate) ratelimit.Result {
	return s.limiter.Take(b, limit.N, limit.Per, s.now())
}

// rateLimit counts a request against the client's limit, before the body is read. Without a configured limit it does
// nothing.
func (s *Server) rateLimit(of class) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			x := exchange.Of(c.Request().Context())
			b, limit := rateLimitFor(x, of)
			if limit.IsZero() {
				return next(c)
			}
			g := s.take(b, limit)
			setRateLimitHeaders(c, b.class, limit, g)
			if !g.Allowed {
				x.Unlogged = !s.take(bucket{"logged refusals", x.Principal()}, loggedRefusals).Allowed
				return rateLimited(b.class, limit, g)
			}
			if g.Remaining == 0 {
				s.delayRetryAfter(c, of, s.now().Add(g.Reset))
			}
			return next(c)
		}
	}
}

// rateLimitFor returns the bucket and limit that apply to a request.
func rateLimitFor(x *exchange.Exchange, of class) (bucket, policy.Rate) {
	switch {
	case x.Person.Name != "":
		return bucket{personRequests, x.Person.Name}, personRate
	case of == submits:
		return bucket{of, x.Caller.Name}, x.Caller.Limits.Submit
	}
	return bucket{of, x.Caller.Name}, x.Caller.Limits.Read
}

// setRateLimitHeaders follows draft-ietf-httpapi-ratelimit-headers of September 2025.
func setRateLimitHeaders(c echo.Context, of class, limit policy.Rate, g ratelimit.Result) {
	h := c.Response().Header()
	h["RateLimit-Policy"] = []string{fmt.Sprintf(`%q;q=%d;w=%s`, of.name(), limit.N, problem.Seconds(limit.Per))}
	h["RateLimit"] = []string{fmt.Sprintf(`%q;r=%d;t=%s`, of.name(), g.Remaining, problem.Seconds(g.Reset))}
}

// delayRetryAfter raises the response's Retry-After to the time when the rate limit allows the next request. For
// submits it changes only error responses: a ticket's Retry-After is about polling, which has another limit, and an
// upstream's is its own.
func (s *Server) delayRetryAfter(c echo.Context, of class, at time.Time) {
	res := c.Response()
	res.Before(func() {
		if of == submits && exchange.Of(c.Request().Context()).Code == "" {
			return
		}
		after, err := strconv.Atoi(res.Header().Get("Retry-After"))
		if left := at.Sub(s.now()); err == nil && left > time.Duration(after)*time.Second {
			res.Header().Set("Retry-After", problem.Seconds(left))
		}
	})
}

func rateLimited(of class, limit policy.Rate, g ratelimit.Result) error {
	f := problem.New(problem.QuotaExceeded, "more than %d requests in %s seconds; nothing was done, retry with the same Idempotency-Key",
		limit.N, problem.Seconds(limit.Per)).RetryAfter(g.Reset)
	f.Violated = []string{of.name()}
	return f
}
