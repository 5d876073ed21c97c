package jobs_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/jobs"
)

// missed makes n callbacks that were given up.
func (w *world) missed(n int) (ids []string) {
	w.tb.Helper()
	w.receiver.status(http.StatusInternalServerError)
	r := w.runner(func(c *jobs.Config) { c.Schedule = []time.Duration{0} })
	require.NoError(w.tb, r.Start(w.tb.Context()), "start the runner")
	for range n {
		ids = append(ids, w.submit(call{method: http.MethodGet}).ID)
	}
	for _, id := range ids {
		w.awaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	}
	w.halt(r)
	w.receiver.status(http.StatusOK)
	return ids
}

func (w *world) recovery() db.Recovery {
	w.tb.Helper()
	r, err := w.store.BeginRecovery(w.tb.Context(), db.Recovery{
		EndpointID: w.endpoint(w.receiver.url()).ID, Until: wallClock().Add(time.Hour),
		States: []approvals.CallbackState{approvals.CallbackExhausted}, Actor: dora(),
	})
	require.NoError(w.tb, err, "begin a recovery")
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
	require.NoError(t, w.pool.QueryRow(t.Context(), `SELECT ticket_id FROM deliveries ORDER BY created_at DESC, message_id DESC OFFSET 2 LIMIT 1`).Scan(&third))
	hold := dbtest.Hold(t, w.pool, `SELECT FROM tickets WHERE id = $1 FOR UPDATE`, third)
	ctx, die := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() {
		_, err := w.store.RecoverOn(ctx)
		stopped <- err
	}()
	dbtest.Eventually(t, "two are due again", func() bool {
		return w.number(`SELECT redelivered FROM recoveries WHERE id = $1`, r.ID) == 2
	})
	die()
	require.Error(t, <-stopped)
	require.NoError(t, hold.Commit(t.Context()))

	w.run(sweeping)
	for _, id := range ids {
		w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
		require.Equal(t, 1, count(w.events(id), approvals.EventRedeliveryRequested), "each is asked for once")
	}
	dbtest.Eventually(t, "it is finished", func() bool {
		now, err := w.store.Recovery(t.Context(), r.ID)
		if err == nil {
			r = now
		}
		return err == nil && !r.FinishedAt.IsZero()
	})
	require.Equal(t, []any{4, 0, ""}, []any{r.Redelivered, r.Refused, r.Stopped}, "and counted once")
	events := w.endpointEvents(r.EndpointID)
	require.Contains(t, events, db.EndpointRecoveryWanted)
	require.Contains(t, events, db.EndpointRedelivered)
}

func TestARecoveryStopsWhenItsEndpointIsDisabled(t *testing.T) {
	t.Parallel()
	w := setup(t)
	ids := w.missed(1)
	r := w.recovery()
	require.NoError(t, w.store.DisableEndpoint(t.Context(), r.EndpointID, dora(), "it is moved"))
	more, err := w.store.RecoverOn(t.Context())
	require.NoError(t, err)
	require.False(t, more)
	r, err = w.store.Recovery(t.Context(), r.ID)
	require.NoError(t, err)
	require.Equal(t, []any{0, "the endpoint was disabled"}, []any{r.Redelivered, r.Stopped})
	require.Equal(t, approvals.CallbackExhausted, w.ticket(ids[0]).CallbackState)
	_, err = w.store.BeginRecovery(t.Context(), r)
	require.ErrorIs(t, err, db.ErrEndpointDisabled)
}

func TestE2ECallbacksRepeatTheTraceContextOfTheSubmit(t *testing.T) {
	t.Parallel()
	const trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	w := setup(t)
	w.receiver.status(http.StatusInternalServerError)
	w.run()
	request := w.request(call{method: http.MethodGet})
	request.Traceparent = trace
	got, err := w.store.Submit(t.Context(), request)
	require.NoError(t, err)
	w.awaitTold(got.Ticket.ID, approvals.Succeeded, approvals.CallbackExhausted)
	for _, r := range w.receiver.requests() {
		require.Equal(t, []string{trace}, r.header.Values("Traceparent"), "every attempt has it")
	}
	w.submit(call{method: http.MethodGet})
	require.Equal(t, 1, w.number(`SELECT count(*) FROM traces`), "who sends none costs none")
}
