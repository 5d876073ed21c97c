package jobs_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// missed makes n callbacks that were given up.
func (w *world) missed(n int) (ids []string) {
	w.TB.Helper()
	w.Receiver.Status(http.StatusInternalServerError)
	r := w.Runner(func(c *jobs.Config) { c.Schedule = []time.Duration{0} })
	require.NoError(w.TB, r.Start(w.TB.Context()), "start the runner")
	for range n {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
	}
	for _, id := range ids {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	}
	w.Halt(r)
	w.Receiver.Status(http.StatusOK)
	return ids
}

func (w *world) recovery() callbacks.Recovery {
	w.TB.Helper()
	r, err := w.Store.BeginRecovery(w.TB.Context(), callbacks.Recovery{
		EndpointID: w.endpoint(w.Receiver.URL()).ID, Until: jobstest.WallClock().Add(time.Hour),
		States: []approvals.CallbackState{approvals.CallbackExhausted}, Actor: dora(),
	})
	require.NoError(w.TB, err, "begin a recovery")
	return r
}

func TestE2EARecoveryGoesOnWhereAnotherProcessStopped(t *testing.T) {
	t.Parallel()
	w := setup(t)
	ids := w.missed(4)
	r := w.recovery()
	require.Equal(t, 4, r.Total)

	// Newest first: the second is as far as the first process comes.
	var third string
	require.NoError(t, w.Pool.QueryRow(t.Context(), `SELECT ticket_id FROM deliveries ORDER BY created_at DESC, message_id DESC OFFSET 2 LIMIT 1`).Scan(&third))
	hold := dbtest.Hold(t, w.Pool, `SELECT FROM tickets WHERE id = $1 FOR UPDATE`, third)
	ctx, die := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() {
		_, err := w.Store.RecoverOn(ctx)
		stopped <- err
	}()
	dbtest.Eventually(t, "two are due again", func() bool {
		return w.Number(`SELECT redelivered FROM recoveries WHERE id = $1`, r.ID) == 2
	})
	die()
	require.Error(t, <-stopped)
	require.NoError(t, hold.Commit(t.Context()))

	w.Run(jobstest.Sweeping)
	for _, id := range ids {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
		require.Equal(t, 1, jobstest.Count(w.Events(id), approvals.EventRedeliveryRequested), "each is asked for once")
	}
	dbtest.Eventually(t, "it is finished", func() bool {
		now, err := w.Store.Recovery(t.Context(), r.ID)
		if err == nil {
			r = now
		}
		return err == nil && !r.FinishedAt.IsZero()
	})
	require.Equal(t, []any{4, 0, ""}, []any{r.Redelivered, r.Refused, r.Stopped}, "and counted once")
	events := w.endpointEvents(r.EndpointID)
	require.Contains(t, events, callbacks.EndpointRecoveryWanted)
	require.Contains(t, events, callbacks.EndpointRedelivered)
}

func TestARecoveryStopsWhenItsEndpointIsDisabled(t *testing.T) {
	t.Parallel()
	w := setup(t)
	ids := w.missed(1)
	r := w.recovery()
	require.NoError(t, w.Store.DisableEndpoint(t.Context(), r.EndpointID, dora(), "it is moved"))
	more, err := w.Store.RecoverOn(t.Context())
	require.NoError(t, err)
	require.False(t, more)
	r, err = w.Store.Recovery(t.Context(), r.ID)
	require.NoError(t, err)
	require.Equal(t, []any{0, "the endpoint was disabled"}, []any{r.Redelivered, r.Stopped})
	require.Equal(t, approvals.CallbackExhausted, w.Ticket(ids[0]).CallbackState)
	_, err = w.Store.BeginRecovery(t.Context(), r)
	require.ErrorIs(t, err, callbacks.ErrEndpointDisabled)
}

func TestE2ECallbacksRepeatTheTraceContextOfTheSubmit(t *testing.T) {
	t.Parallel()
	const trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	w := setup(t)
	w.Receiver.Status(http.StatusInternalServerError)
	w.Run()
	request := w.Request(jobstest.Call{Method: http.MethodGet})
	request.Traceparent = trace
	got, err := w.Store.Submit(t.Context(), request)
	require.NoError(t, err)
	w.AwaitTold(got.Ticket.ID, approvals.Succeeded, approvals.CallbackExhausted)
	for _, r := range w.Receiver.Requests() {
		require.Equal(t, []string{trace}, r.Header.Values("Traceparent"), "every attempt has it")
	}
	w.Submit(jobstest.Call{Method: http.MethodGet})
	require.Equal(t, 1, w.Number(`SELECT count(*) FROM traces`), "who sends none costs none")
}
