package directory

import (
	"context"
	"errors"
	"net/mail"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"countersign/approvals"
	"countersign/internal/concurrency/ratelimit"
	"countersign/internal/deadline"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

// requesterTimeout bounds the lookup of a requester while their submit waits.
const requesterTimeout = 3 * time.Second

const (
	// requesterLookups is how many member IDs of requesters a process looks up in a minute. Slack allows about twice as
	// many, and clicks need the rest.
	requesterLookups = 50
	// unknownFor is how long an address without an account is not looked up again. maxUnknown bounds those addresses.
	unknownFor = time.Minute
	maxUnknown = 10_000
)

// requesterLimits keeps the lookups of requesters within Slack's rate limits.
type requesterLimits struct {
	byID *ratelimit.Limiter[struct{}]
	// pausedUntil has the end of each method's Retry-After. unknownUntil is by address.
	pausedUntil, unknownUntil *lru.Cache[string, time.Time]
}

func newRequesterLimits() requesterLimits {
	const methods = 2
	paused, _ := lru.New[string, time.Time](methods) // fails only for a size below 1
	unknown, _ := lru.New[string, time.Time](maxUnknown)
	return requesterLimits{byID: ratelimit.New[struct{}](1), pausedUntil: paused, unknownUntil: unknown}
}

func rateLimited(method string, wait time.Duration) error {
	return &webapi.Error{Class: webapi.RateLimited, Method: method, Code: "ratelimited", RetryAfter: wait}
}

// unlessPaused runs a lookup, unless the last Retry-After of its method still lasts.
func (s *Source) unlessPaused(method string, lookup func() error) error {
	if until, _ := s.requesters.pausedUntil.Get(method); until.After(s.c.Now()) {
		return rateLimited(method, until.Sub(s.c.Now()))
	}
	err := lookup()
	if failure, ok := errors.AsType[*webapi.Error](err); ok && failure.Class == webapi.RateLimited {
		s.requesters.pausedUntil.Add(method, s.c.Now().Add(failure.RetryAfter))
	}
	return err
}

func (s *Source) fetchRequesterByID(ctx context.Context, id string) error {
	need := needs([]string{id}, nil)
	if len(s.stale(need)) == 0 {
		return nil
	}
	const method = "users.info"
	if share := s.requesters.byID.Take(struct{}{}, requesterLookups, time.Minute, s.c.Now()); !share.Allowed {
		return rateLimited(method, share.Reset)
	}
	return s.unlessPaused(method, func() error { return s.ensureFresh(ctx, need) })
}

func (s *Source) fetchRequesterByAddress(ctx context.Context, address string) error {
	key := approvals.Address(address)
	if until, _ := s.requesters.unknownUntil.Get(key); until.After(s.c.Now()) {
		return nil
	}
	err := s.unlessPaused("users.lookupByEmail", func() error { return s.fetchByEmail(ctx, address) })
	if u, known := s.Known().SlackUserNamed(address); err == nil && (!known || u.Deleted) {
		s.requesters.unknownUntil.Add(key, s.c.Now().Add(unknownFor))
	}
	return err
}

// WithRequester returns config with the facts of the Slack account that a member ID or an address names, for
// [policy.Config.RequesterOf]. If Slack fails, the last known facts do. It returns an error only if there are none.
func (s *Source) WithRequester(ctx context.Context, config *policy.Config, who string) (*policy.Config, error) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(requesterTimeout))
	defer cancel()
	err := s.fetchRequester(ctx, who)
	j := s.join()
	if _, known := j.exact.SlackUserNamed(who); err != nil && !known {
		return nil, err
	}
	if config == j.stable {
		return j.exact, nil
	}
	return config.With(*j.facts), nil
}

func (s *Source) fetchRequester(ctx context.Context, who string) error {
	if id, ok := policy.MemberID(who); ok {
		return s.fetchRequesterByID(ctx, id)
	}
	if a, err := mail.ParseAddress(who); err != nil || a.Address != who || s.c.Client == nil {
		return nil //nolint:nilerr // it names no account
	}
	if u, known := s.Known().SlackUserNamed(who); known {
		if err := s.fetchRequesterByID(ctx, u.ID); err != nil {
			return err
		}
		if u, known = s.Known().SlackUserNamed(who); known && !u.Deleted { // otherwise the address may have a new account
			return nil
		}
	}
	return s.shared(ctx, "address "+who, func(ctx context.Context) error { return s.fetchRequesterByAddress(ctx, who) })
}
