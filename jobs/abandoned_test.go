package jobs_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/test/jobstest"
)

func TestFirstWorkerCancelsACallThatTheUpgradeAbandoned(t *testing.T) {
	t.Parallel()
	w := setup(t)
	abandoned, kept := w.approved(jobstest.Call{Quiet: true}).ID, w.approved(jobstest.Call{Quiet: true}).ID
	owner, err := pgx.Connect(t.Context(), w.URL)
	require.NoError(t, err)
	defer func() { _ = owner.Close(t.Context()) }()
	_, err = owner.Exec(t.Context(), `INSERT INTO abandoned_calls VALUES ($1)`, abandoned)
	require.NoError(t, err)

	w.started(jobstest.Sweeping)
	dbtest.Eventually(t, "the other call is sent", func() bool { return w.Upstream.CallsOf(kept) == 1 })
	w.awaitNoExecuteJobs()
	require.Zero(t, w.Upstream.CallsOf(abandoned))
	w.RequireEvents(abandoned, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventCancelled)
}
