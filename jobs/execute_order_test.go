package jobs_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/jobstest"
)

// useReleasedLanes gives all waiting calls the lanes that release 0.6.0 gives them.
func (w *world) useReleasedLanes() {
	w.TB.Helper()
	require.Equal(w.TB, 1, w.Number(`UPDATE call_order o
		SET lane = 'order/' || encode(sha256(convert_to(c.upstream || ' ' || c.path || '?' || c.query, 'UTF8')), 'hex')
		FROM calls c WHERE c.ticket_id = o.ticket_id RETURNING 1`))
}

// blockedPut starts the workers, and returns a PUT that waits for its second attempt.
func blockedPut(t *testing.T, path string) (w *world, id string) {
	t.Helper()
	w = setup(t, upstreamWith("idempotent: true, retry_on: [503]"))
	w.Upstream.Limits(http.StatusServiceUnavailable, "Retry-After", "600")
	w.Run(jobstest.Sweeping)
	id = w.awaitRetry(w.approved(jobstest.Call{Method: http.MethodPut, Path: path}).ID).ID
	w.Upstream.Status(http.StatusOK)
	return w, id
}

func TestE2ESpellingsOfOneURLKeepTheirOrder(t *testing.T) {
	t.Parallel()
	w, first := blockedPut(t, "/customers/a%40b.example")
	second := w.approved(jobstest.Call{Method: http.MethodPut, Path: "/customers/a@b.example"}).ID
	w.awaitDelay(second, approvals.DelayOrder)
	w.withdraw(first)
	w.AwaitState(second, approvals.Succeeded)
}

func TestE2ECallsKeepTheirOrderAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	const path = "/customers/cus_A1"
	w, first := blockedPut(t, path)
	w.useReleasedLanes()
	second := w.approved(jobstest.Call{Method: http.MethodPut, Path: path}).ID
	w.awaitDelay(second, approvals.DelayOrder)

	w.useReleasedLanes() // as if the second call had also been approved before the upgrade
	w.withdraw(first)
	w.AwaitState(second, approvals.Succeeded)
}
