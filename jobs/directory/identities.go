package directory

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"countersign/approvals"
)

// loadRevokedPasskeys loads the passkeys whose signatures no longer count.
func (s *Source) loadRevokedPasskeys(ctx context.Context) error {
	revoked, err := s.revoked.Read(ctx, s.store.RevokedPasskeys)
	if err != nil {
		return err
	}
	before := s.Policy()
	if s.cache.addRevoked(maps.Clone(revoked)) && s.Policy() != before {
		s.c.Changed()
	}
	return nil
}

// freshPasskeys reloads the revoked passkeys if a ticket rests on a signature. Another process may have just revoked
// its passkey.
func (s *Source) freshPasskeys(ctx context.Context, t approvals.Ticket) error {
	if !slices.ContainsFunc(approvalsOf(t), func(d approvals.Decision) bool { return d.Assertion != nil }) {
		return nil
	}
	if err := s.loadRevokedPasskeys(ctx); err != nil {
		return fmt.Errorf("check the passkeys of the approvals: %w", err)
	}
	return nil
}
