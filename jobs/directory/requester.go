package directory

import (
	"context"
	"net/mail"
	"time"

	"countersign/approvals"
	"countersign/internal/deadline"
	"countersign/policy"
)

// requesterTimeout bounds the lookup of a requester while their submit waits.
const requesterTimeout = 3 * time.Second

func (s *Source) fetchRequesterByID(ctx context.Context, id string) error {
	need := needs([]string{id}, nil)
	if len(s.stale(need)) == 0 {
		return nil
	}
	if err := s.takeLookup(forRequesters); err != nil {
		return err
	}
	return s.ensureFresh(ctx, need)
}

func (s *Source) fetchRequesterByAddress(ctx context.Context, address string) error {
	key := approvals.Address(address)
	if until, _ := s.limits.unknownUntil.Get(key); until.After(s.c.Now()) {
		return nil
	}
	err := s.unlessPaused("users.lookupByEmail", func() error { return s.fetchByEmail(ctx, address) })
	if u, known := s.Known().SlackUserNamed(address); err == nil && (!known || u.Deleted) {
		s.limits.unknownUntil.Add(key, s.c.Now().Add(unknownFor))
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
