package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
)

func TestScheduledCallAsksAgainWhenItsApproverLeaves(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r := w.runs(slowly)
	left, stays := w.Submit(jobstest.Call{After: time.Hour}).ID, w.Submit(jobstest.Call{After: time.Hour}).ID
	w.Decide(stays, "bo", approvals.Approve)
	w.Decide(left, "ana", approvals.Approve)
	w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" })
	r.PolicyChanged()
	x := w.Await(left, "reopened", func(x approvals.Ticket) bool { return x.State == approvals.Pending })
	require.True(t, x.Decisions[0].Lapsed())
	require.Equal(t, approvals.Approved, w.Decide(left, "chen", approvals.Approve).State)
	require.Zero(t, jobstest.Count(w.RequireWhole(stays), approvals.EventReopened))
}
