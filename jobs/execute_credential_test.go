package jobs_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
)

func TestE2EApprovedCallOutlastsAFailingCredential(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	token, runs := filepath.Join(dir, "token"), filepath.Join(dir, "runs")
	w := setup(t, func(s *shape) { s.credential = "exec:/bin/sh " + keep(t, "printf . >>"+runs+"; cat "+token) })
	w.run()
	id := w.approved(call{quiet: true}).ID
	dbtest.Eventually(t, "the program has failed in several attempts", func() bool {
		text, _ := os.ReadFile(runs) //nolint:gosec // a file of this test
		return len(text) > 5
	})
	require.Equal(t, approvals.Approved, w.ticket(id).State)
	require.Empty(t, w.upstream.requests())

	require.NoError(t, os.WriteFile(token, []byte("recovered"), 0o600))
	w.awaitState(id, approvals.Succeeded)
	require.Equal(t, []string{"recovered"}, w.upstream.authorizations())
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventClaimReleased, approvals.EventClaimed, approvals.EventExecuting, approvals.EventSucceeded)
	require.Contains(t, last(t, w.requireWhole(id), approvals.EventClaimReleased).Data.Reason, "credential")
}

func TestE2ECallWithAFailingCredentialFailsAtItsDeadline(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) { s.credential, s.more = "exec:/bin/false", "execute_within: 25s" })
	w.run()
	id := w.approved(call{quiet: true}).ID
	w.awaitState(id, approvals.Failed)
	require.Equal(t, "credential_unavailable", w.ticket(id).Problem.Code)
	require.True(t, slices.Contains(w.trail(id), approvals.EventClaimReleased))
	require.Empty(t, w.upstream.requests())
}
