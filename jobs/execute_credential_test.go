package jobs_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/test/jobstest"
)

func TestE2EApprovedCallOutlastsAFailingCredential(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	token, runs := filepath.Join(dir, "token"), filepath.Join(dir, "runs")
	w := setup(t, func(s *jobstest.Shape) { s.Credential = "exec:/bin/sh " + keep(t, "printf . >>"+runs+"; cat "+token) })
	w.Run()
	id := w.approved(jobstest.Call{Quiet: true}).ID
	dbtest.Eventually(t, "the program has failed in several attempts", func() bool {
		text, _ := os.ReadFile(runs) //nolint:gosec // a file of this test
		return len(text) > 5
	})
	require.Equal(t, approvals.Approved, w.Ticket(id).State)
	require.Empty(t, w.Upstream.Requests())

	require.NoError(t, os.WriteFile(token, []byte("recovered"), 0o600))
	w.AwaitState(id, approvals.Succeeded)
	require.Equal(t, []string{"recovered"}, w.Upstream.Authorizations())
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventClaimReleased, approvals.EventExecuting, approvals.EventSucceeded)
	require.Contains(t, last(t, w.RequireWhole(id), approvals.EventClaimReleased).Data.Reason, "credential")
}

func TestE2ECallWithAFailingCredentialFailsAtItsDeadline(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Credential, s.More = "exec:/bin/false", "execute_within: 25s" })
	w.Run()
	id := w.approved(jobstest.Call{Quiet: true}).ID
	w.AwaitState(id, approvals.Failed)
	require.Equal(t, "credential_unavailable", w.Ticket(id).Problem.Code)
	require.True(t, slices.Contains(w.Trail(id), approvals.EventClaimReleased))
	require.Empty(t, w.Upstream.Requests())
}
