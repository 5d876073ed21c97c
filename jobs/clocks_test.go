package jobs_test

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// offClocks is by how much the clock of a process may be off.
func offClocks() map[string]time.Duration {
	return map[string]time.Duration{"behind": -5 * time.Minute, "ahead": 5 * time.Minute}
}

// runOff starts a runner in a process whose clock is off, River's included.
func (w *world) runOff(by time.Duration, change ...func(*jobs.Config)) {
	w.TB.Helper()
	r := w.Runner(append(change, func(c *jobs.Config) {
		c.Now = func() time.Time { return jobstest.WallClock().Add(by) }
		c.Store = dbtest.Store(w.TB, w.Pool, w.Outbox, func(d *db.Config) { d.Now = c.Now })
		require.NoError(w.TB, c.Store.ReportProcess(w.TB.Context(), execution.Process{ID: execution.NewProcessID()}))
		deliverer, err := egress.NewDeliverer(egress.DelivererConfig{Policy: egress.Policy{AllowLoopback: true, AllowHTTP: true}, Now: c.Store.Now})
		require.NoError(w.TB, err)
		w.TB.Cleanup(deliverer.Close)
		c.Deliverer = deliverer
	})...)
	require.NoError(w.TB, r.SkewRiver())
	w.StartRunner(r)
}

func TestCallbacksAreStampedWithTheDatabasesTime(t *testing.T) {
	t.Parallel()
	for name, off := range offClocks() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			w.runOff(off)
			id := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
			w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
			seconds, err := strconv.ParseInt(w.Receiver.Requests()[0].Header.Get("Webhook-Timestamp"), 10, 64)
			require.NoError(t, err)
			require.WithinDuration(t, jobstest.WallClock(), time.Unix(seconds, 0), time.Minute)
		})
	}
}

// mute is a Notifier that always fails. It reports the time of each attempt.
type mute chan time.Time

func (m mute) Notify(context.Context, ...approvals.Notify) error {
	m <- jobstest.WallClock()
	return errors.New("mute")
}

func (mute) Changed(context.Context, ...string) error { return nil }

// A failed job is retried neither at once, which would use up its attempts, nor minutes late.
func TestE2EFailedJobIsRetriedOnTimeDespiteClockSkew(t *testing.T) {
	t.Parallel()
	for name, off := range offClocks() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			attempts := make(mute, 100)
			w.runOff(off, func(c *jobs.Config) { c.Notifier, c.Lease = attempts, time.Second })
			w.Submit(jobstest.Call{})
			dbtest.Eventually(t, "its notice has failed twice", func() bool { return len(attempts) >= 2 })
			first, second := <-attempts, <-attempts
			require.WithinRange(t, second, first.Add(time.Second), first.Add(time.Minute))
		})
	}
}

func TestSnoozedJobReturnsOnTimeDespiteClockSkew(t *testing.T) {
	t.Parallel()
	for name, off := range offClocks() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			x := w.Submit(jobstest.Call{})
			w.Enqueue(approvals.ExpireAt{TicketID: x.ID})
			w.runOff(off)
			var due time.Time
			dbtest.Eventually(t, "it is put off", func() bool {
				return w.Pool.QueryRow(t.Context(), `SELECT scheduled_at FROM river_job WHERE kind = 'expire' AND metadata ? 'snoozes' AND state <> 'running'`).Scan(&due) == nil
			})
			require.WithinDuration(t, x.ExpiresAt, due, time.Minute)
		})
	}
}
