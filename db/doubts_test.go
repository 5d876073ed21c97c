package db_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/httpmethod"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

// failedCall returns a ticket whose call has got an error status.
func (f fixture) failedCall(t *testing.T, action approvals.Action, method string, status int) string {
	t.Helper()
	id := f.submitBody(t, "bot", `{}`, func(r *tickets.SubmitRequest) {
		r.Submission.Call.Method = method
		if action == approvals.ActionAllow {
			r.Plan.Action, r.Plan.Stages = action, nil
		}
	}).ID
	if action == approvals.ActionApprove {
		f.advance(t, id, verbs["Decide"].do)
	}
	f.advance(t, id, verbs["Claim"].do, verbs["BeginExecution"].do, failWith(status))
	return id
}

func TestSQLKnowsTheSameReadingMethodsAsGo(t *testing.T) {
	t.Parallel()
	pool := dbtest.Pool(t)
	for _, method := range []string{"GET", "HEAD", "OPTIONS", "POST", "PUT", "PATCH", "DELETE", "TRACE", "QUERY", "PROPFIND", "get"} {
		var listed, inDoubt bool
		require.NoError(t, pool.QueryRow(t.Context(), `SELECT $1 IN `+httpmethod.ReadsSQL+`, ended_in_doubt('failed', 'sent', $1, '{"status": 502}', '{}')`,
			method).Scan(&listed, &inDoubt))
		require.Equal(t, httpmethod.Reads(method), listed, method)
		require.Equal(t, httpmethod.Reads(method), !inDoubt, method)
	}
}

func TestProblemsOfAllReleasesAreFoundThroughTheIndexes(t *testing.T) {
	t.Parallel()
	conn := superuser(t, setup(t).url)
	exec(t, conn, `SET enable_seqscan = off`)
	for index, condition := range map[string]string{
		"tickets_ended_restored": `state IN ('denied', 'expired', 'cancelled') AND typed_problem(problem) ? 'restored'`,
		"tickets_failed_allowed": `state = 'failed' AND cardinality(tiers) = 0 AND typed_problem(problem) ?| '{restored,may_have_acted}'`,
	} {
		var plan string
		require.NoError(t, conn.QueryRow(t.Context(), `EXPLAIN (FORMAT JSON) SELECT finished_at FROM tickets WHERE `+condition+` ORDER BY finished_at`).Scan(&plan))
		require.Contains(t, plan, index)
	}
}

func TestAllowedWritesThatFailedInDoubtFollowTheApprovedOnes(t *testing.T) {
	t.Parallel()
	f := setup(t)
	approved := f.failedCall(t, approvals.ActionApprove, "POST", 500)
	allowed := f.failedCall(t, approvals.ActionAllow, "POST", 500)
	f.failedCall(t, approvals.ActionAllow, "POST", 404)
	f.failedCall(t, approvals.ActionAllow, "GET", 500)
	f.advance(t, f.failedCall(t, approvals.ActionAllow, "POST", 500), finding(false))

	doubts, err := f.store.CallsInDoubt(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{approved, allowed}, doubts)
}

func TestE2EListOfCallsInDoubtReadsNoOtherFailures(t *testing.T) {
	t.Parallel()
	f, _ := listed(t)
	owner := superuser(t, f.url)
	fill(t, owner, f.submit(t, plan(stage(1))).ID)
	exec(t, owner, `UPDATE tickets SET state = 'failed', tiers = '{}', wake_at = NULL, approved_at = now(), execute_by = now(), finished_at = now(),
		problem = '{"code": "upstream_error", "detail": "404"}' WHERE id < 'tkt_' || lpad('9900', 26, '0')`)
	exec(t, owner, `VACUUM ANALYZE`)

	var list []pgx.QueuedQuery
	_, err := f.store.CallsInDoubt(context.WithValue(t.Context(), made{}, &list))
	require.NoError(t, err)
	require.Len(t, list, 1)
	require.Less(t, readAsPlanned(t, owner, list[0], returned), 1500)
}
