package jobs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
)

// world adds the helpers that only this package's tests need.
type world struct{ *jobstest.World }

func setup(tb testing.TB, change ...func(*jobstest.Shape)) *world {
	tb.Helper()
	return &world{jobstest.Setup(tb, change...)}
}

func setupWithClock(tb testing.TB, change ...func(*jobstest.Shape)) *world {
	tb.Helper()
	return &world{jobstest.SetupWithClock(tb, change...)}
}

// inTwoSteps makes a program print the upstream's credential, so the claim and the send intent need separate commits.
func inTwoSteps(s *jobstest.Shape) { s.Credential = "exec:/bin/echo printed" }

// approved submits a call and has ana approve it.
func (w *world) approved(c jobstest.Call) approvals.Ticket {
	w.TB.Helper()
	return w.Decide(w.Submit(c).ID, "ana", approvals.Approve)
}

// blockStrandedCheck keeps the reassess loop from ending tickets whose upstream has changed.
// The execute job then reaches such a ticket first, and must refuse it by itself.
func (w *world) blockStrandedCheck() {
	w.TB.Helper()
	_, err := jobstest.Superuser(w.TB, w.URL).Exec(w.TB.Context(), `BEGIN; LOCK TABLE upstream_settings IN SHARE MODE`)
	require.NoError(w.TB, err)
}
