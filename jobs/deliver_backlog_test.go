package jobs_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/policy"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// jobless deletes all delivery jobs, as if they had run while their endpoints were at a limit.
func (w *world) jobless() {
	w.TB.Helper()
	w.SQL(`DELETE FROM river_job WHERE kind = 'deliver'`)
}

func TestE2EBacklogDoesNotBlockOtherEndpoints(t *testing.T) {
	t.Parallel()
	w := setup(t)
	items := []string{fmt.Sprintf(`{origin: %q, concurrency: 100}`, w.Receiver.URL())}
	specs := []callbacks.EndpointSpec{{Caller: jobstest.CallerName, Origin: w.Receiver.URL(), Waived: true}}
	releases := []func(){}
	for range 3 {
		hung := jobstest.Serve(t)
		releases = append(releases, hung.Hangs())
		items = append(items, fmt.Sprintf(`{origin: %q, concurrency: 1, timeout: 30s}`, hung.URL()))
		specs = append(specs, callbacks.EndpointSpec{Caller: jobstest.CallerName, Origin: hung.URL(), Waived: true})
	}
	w.origins(items...)
	require.NoError(t, w.Store.SyncEndpoints(t.Context(), specs))
	w.SQL(`UPDATE callback_endpoints SET probe_url = probe_url WHERE id = $1`, w.endpoint(w.Receiver.URL()).ID) // the last in the table
	for _, hung := range specs[1:] {
		for range 100 {
			w.Submit(jobstest.Call{Method: http.MethodPatch, Tell: hung.Origin})
		}
	}
	id := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
	w.jobless()
	w.Run(jobstest.Sweeping)
	for _, release := range releases {
		t.Cleanup(release)
	}
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Number(`SELECT count(*) FROM delivery_attempts`), "while all others hang")
}

// The endpoint could never be enabled again.
func TestE2ERemovedDisabledEndpointLosesItsCallbacks(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(jobstest.Sweeping)
	e := w.endpoint(w.Receiver.URL())
	require.NoError(t, w.Store.DisableEndpoint(t.Context(), e.ID, dora(), "for the test"))
	id := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
	settle.Wait(w.TB, w.URL)
	require.Equal(t, approvals.CallbackPending, w.Ticket(id).CallbackState)
	w.Reload(func(s *jobstest.Shape) { s.OtherOrigin = true })
	w.AwaitTold(id, approvals.Denied, approvals.CallbackExhausted)
	require.Empty(t, w.Receiver.Requests())
	w.RequireWhole(id)
}

// The callback was encrypted with a key that is gone.
func TestE2EUnreadableCallbackDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.origins(fmt.Sprintf(`{origin: %q, concurrency: 1}`, w.Receiver.URL()))
	broken, whole := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID, w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
	conn, err := pgx.Connect(t.Context(), w.URL)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // going away
	_, err = conn.Exec(t.Context(), `SET session_replication_role = replica; UPDATE callback_bodies SET sealed = '\x00' WHERE ticket_id = '`+broken+`'`)
	require.NoError(t, err)
	w.jobless()
	w.Run(jobstest.Sweeping)
	w.AwaitTold(whole, approvals.Denied, approvals.CallbackDelivered)
	require.Equal(t, approvals.CallbackPending, w.Ticket(broken).CallbackState, "held until the key is back")
	require.Zero(t, w.Number(`SELECT count(*) FROM delivery_attempts WHERE ticket_id = $1`, broken))
}

// Processes get a new configuration one after the other.
func TestE2EACallbackToAnOriginThatOnlyANewerConfigurationHasWaitsForIt(t *testing.T) {
	t.Parallel()
	w := setup(t)
	patient := func(c *jobs.Config) { c.UnlistedGrace = time.Hour }
	before, added := w.Config.Load(), jobstest.Serve(t)
	late := w.Runner(jobstest.Sweeping, patient, func(c *jobs.Config) { c.Policy = func() *policy.Config { return before } })
	require.NoError(t, late.Start(t.Context()))
	w.origins(fmt.Sprintf("%q, %q", w.Receiver.URL(), added.URL()))
	id := w.Submit(jobstest.Call{Method: http.MethodPatch, Tell: added.URL()}).ID
	dbtest.Eventually(t, "its job has come and gone", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'deliver' AND metadata->>'snoozes' IS NOT NULL`) > 0
	})
	require.Equal(t, approvals.CallbackPending, w.Ticket(id).CallbackState)
	w.Halt(late)
	w.Run(patient, func(c *jobs.Config) { c.SweepEvery = time.Hour })
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
}

func TestE2ECallbackWaitsForAMissingCaller(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
	w.Reload(func(s *jobstest.Shape) { s.Caller = "other" })
	w.Run(jobstest.Sweeping)
	settle.Wait(w.TB, w.URL)
	require.Equal(t, approvals.CallbackPending, w.Ticket(id).CallbackState)
	require.Empty(t, w.Receiver.Requests())
	w.Reload(func(s *jobstest.Shape) { s.Caller = "" })
	w.SQL(`UPDATE deliveries SET next_attempt_at = now() WHERE state = 'pending'`)
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
}
