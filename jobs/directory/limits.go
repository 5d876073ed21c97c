package directory

import (
	"errors"
	"time"

	"countersign/internal/concurrency/ratelimit"
	"countersign/internal/lru"
	"countersign/internal/slack/webapi"
)

const methodUserInfo = "users.info"

// share is how many users a process looks up in a minute for one purpose. Slack allows about 100, and clicks need the rest.
type share int

const (
	forRequesters share = 50
	forEvents     share = 10
)

const (
	// unknownFor is how long an address without an account is not looked up again. maxUnknown bounds those addresses.
	unknownFor = time.Minute
	maxUnknown = 10_000
)

// lookupLimits keeps the lookups that no click waits for within Slack's rate limits.
type lookupLimits struct {
	shares *ratelimit.Limiter[share]
	// pausedUntil has the end of each method's Retry-After. unknownUntil is by address.
	pausedUntil, unknownUntil lru.Cache[string, time.Time]
}

func newLookupLimits() lookupLimits {
	const methods, shares = 2, 2
	return lookupLimits{shares: ratelimit.New[share](shares), pausedUntil: lru.New[string, time.Time](methods), unknownUntil: lru.New[string, time.Time](maxUnknown)}
}

func rateLimited(method string, wait time.Duration) error {
	return &webapi.Error{Class: webapi.RateLimited, Method: method, Code: "ratelimited", RetryAfter: wait}
}

// takeLookup counts one call of users.info against a share. It returns an error if that call has to wait.
func (s *Source) takeLookup(of share) error {
	if wait := s.pausedFor(methodUserInfo); wait > 0 {
		return rateLimited(methodUserInfo, wait)
	}
	if taken := s.limits.shares.Take(of, int(of), time.Minute, s.c.Now()); !taken.Allowed {
		return rateLimited(methodUserInfo, taken.Reset)
	}
	return nil
}

// pausedFor returns what is left of a method's last Retry-After.
func (s *Source) pausedFor(method string) time.Duration {
	until, _ := s.limits.pausedUntil.Get(method)
	return max(until.Sub(s.c.Now()), 0)
}

// notePause records the Retry-After of a failed call, if it has one.
func (s *Source) notePause(method string, err error) {
	if failure, ok := errors.AsType[*webapi.Error](err); ok && failure.Class == webapi.RateLimited {
		s.limits.pausedUntil.Add(method, s.c.Now().Add(failure.RetryAfter))
	}
}

// unlessPaused runs a lookup, unless the last Retry-After of its method still lasts.
func (s *Source) unlessPaused(method string, lookup func() error) error {
	if wait := s.pausedFor(method); wait > 0 {
		return rateLimited(method, wait)
	}
	err := lookup()
	s.notePause(method, err)
	return err
}
