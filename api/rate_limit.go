package api

import (
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/internal/concurrency/ratelimit"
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
// nothing. Only its plan says whether a run covers a call, so the handler counts the submits of a run's key.
func (s *Server) rateLimit(of class) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			x := exchange.Of(c.Request().Context())
			b, limit := rateLimitFor(x, of)
			if limit.IsZero() {
				return next(c)
			}
			if of == submits && x.Run != nil {
				x.CountSubmit = func() error {
					_, err := s.count(x, b, limit)
					return err
				}
				return next(c)
			}
			g, err := s.count(x, b, limit)
			if err != nil {
				return err
			}
			maps.Copy(c.Response().Header(), rateLimitHeaders(b.class, limit, g))
			if g.Remaining == 0 {
				s.delayRetryAfter(c, of, s.now().Add(g.Reset))
			}
			return next(c)
		}
	}
}

// count takes one request from a bucket. It returns the refusal if the bucket is empty.
func (s *Server) count(x *exchange.Exchange, b bucket, limit policy.Rate) (ratelimit.Result, error) {
	g := s.take(b, limit)
	if g.Allowed {
		return g, nil
	}
	x.Unlogged = !s.take(bucket{"logged refusals", x.Principal()}, loggedRefusals).Allowed
	setting := "the caller's limits." + b.class.name()
	if b.class == personRequests || b.who != x.Caller.Name {
		setting = "a fixed limit"
	}
	f := problem.New(problem.QuotaExceeded, "more than %d requests in %s seconds (%s); nothing was done, retry with the same Idempotency-Key",
		limit.N, problem.Seconds(limit.Per), setting)
	f.Violated, f.Header = []string{b.class.name()}, rateLimitHeaders(b.class, limit, g)
	return g, f.RetryAfter(g.Reset)
}

// rateLimitFor returns the bucket and limit that apply to a request.
func rateLimitFor(x *exchange.Exchange, of class) (bucket, policy.Rate) {
	switch {
	case x.Person.Name != "":
		return bucket{personRequests, x.Person.Name}, personRate
	case of == submits:
		return bucket{of, x.Caller.Name}, x.Caller.Limits.Submit
	case x.Run != nil && x.ReportsRun && !x.Caller.Limits.Read.IsZero(): // the command's own reads must not starve its heartbeats
		return bucket{of, "run " + x.Run.ID}, personRate
	}
	return bucket{of, x.Caller.Name}, x.Caller.Limits.Read
}

// rateLimitHeaders follows draft-ietf-httpapi-ratelimit-headers of September 2025.
func rateLimitHeaders(of class, limit policy.Rate, g ratelimit.Result) http.Header {
	return http.Header{
		"RateLimit-Policy": {fmt.Sprintf(`%q;q=%d;w=%s`, of.name(), limit.N, problem.Seconds(limit.Per))},
		"RateLimit":        {fmt.Sprintf(`%q;r=%d;t=%s`, of.name(), g.Remaining, problem.Seconds(g.Reset))},
	}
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
