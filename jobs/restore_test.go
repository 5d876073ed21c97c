package jobs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/testtools/settle"
	"countersign/slack/emulator"
)

// stopForRestore records a restore stop, as the signer does.
func (w *world) stopForRestore(t *testing.T) (end func()) {
	t.Helper()
	super := superuser(t, w.url)
	_, err := super.Exec(t.Context(), `INSERT INTO audit_status (part, reason, held, red_since, held_since) VALUES ('signer', 'restored', true, now(), clock_timestamp())`)
	require.NoError(t, err)
	require.NoError(t, w.store.LookAtLog(t.Context()))
	return func() {
		_, err := super.Exec(t.Context(), `UPDATE audit_status SET held = false, red_since = NULL, reason = ''`)
		require.NoError(t, err)
	}
}

func TestE2ENothingFromBeforeARestoreIsSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	scheduled := w.approved(call{after: 10 * time.Minute}).ID
	idempotent := w.approved(call{plan: func(p *approvals.Plan) { p.Idempotent = true }}).ID
	overdue := w.approved(call{plan: func(p *approvals.Plan) { p.ExecuteWithin = time.Millisecond }}).ID
	open := w.submit(call{}).ID
	end := w.stopForRestore(t)
	w.run()
	w.awaitState(overdue, approvals.OutcomeUnknown) // "expired" would say that it was not sent
	end()
	w.awaitState(scheduled, approvals.Failed)
	w.awaitState(idempotent, approvals.OutcomeUnknown)
	for _, id := range []string{scheduled, idempotent, overdue} {
		require.Equal(t, "trace_lost", w.ticket(id).Problem.Code)
		require.Zero(t, w.upstream.callsOf(id))
		w.requireWhole(id)
	}
	w.decide(open, "ana", approvals.Approve)
	w.awaitState(open, approvals.Succeeded)
}

func TestE2EOpenCardIsRedrawnAfterARestore(t *testing.T) {
	t.Parallel()
	w, space := setup(t), newWorkspace(t)
	w.run(w.withSlack(space.client()))
	w.submit(call{})
	space.awaitTitles("Approval needed")
	settle.Wait(w.tb, w.url)
	w.stopForRestore(t)
	space.await("the warning", func(all []emulator.Message) bool { return strings.Contains(all[0].Text, "may already have been sent") })
}
