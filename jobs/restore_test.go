package jobs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/slack/emulator"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// stopForRestore records a restore stop, as the signer does.
func (w *world) stopForRestore(t *testing.T) (end func()) {
	t.Helper()
	super := jobstest.Superuser(t, w.URL)
	_, err := super.Exec(t.Context(), `INSERT INTO audit_status (part, reason, held, red_since, held_since) VALUES ('signer', 'restored', true, now(), clock_timestamp())`)
	require.NoError(t, err)
	require.NoError(t, w.Store.LookAtLog(t.Context()))
	return func() {
		_, err := super.Exec(t.Context(), `UPDATE audit_status SET held = false, red_since = NULL, reason = ''`)
		require.NoError(t, err)
	}
}

func TestE2ENothingFromBeforeARestoreIsSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	scheduled := w.approved(jobstest.Call{After: 10 * time.Minute}).ID
	idempotent := w.approved(jobstest.Call{Plan: func(p *approvals.Plan) { p.Idempotent = true }}).ID
	overdue := w.approved(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExecuteWithin = time.Millisecond }}).ID
	open := w.Submit(jobstest.Call{}).ID
	end := w.stopForRestore(t)
	w.Run()
	w.AwaitState(overdue, approvals.OutcomeUnknown) // "expired" would say that it was not sent
	end()
	w.AwaitState(scheduled, approvals.Failed)
	w.AwaitState(idempotent, approvals.OutcomeUnknown)
	for _, id := range []string{scheduled, idempotent, overdue} {
		require.Equal(t, "trace_lost", w.Ticket(id).Problem.Code)
		require.Zero(t, w.Upstream.CallsOf(id))
		w.RequireWhole(id)
	}
	w.Decide(open, "ana", approvals.Approve)
	w.AwaitState(open, approvals.Succeeded)
}

func TestE2EOpenCardIsRedrawnAfterARestore(t *testing.T) {
	t.Parallel()
	w, space := setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	w.Submit(jobstest.Call{})
	space.AwaitTitles("Approval needed")
	settle.Wait(w.TB, w.URL)
	w.stopForRestore(t)
	space.Await("the warning", func(all []emulator.Message) bool { return strings.Contains(all[0].Text, "may already have been sent") })
}
