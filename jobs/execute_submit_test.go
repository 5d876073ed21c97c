package jobs_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/test/jobstest"
)

var allowedCall = jobstest.Call{Method: http.MethodGet, Direct: true, Quiet: true}

// requireSentOnce waits for the end of an allowed call.
func (w *world) requireSentOnce(id string) {
	w.TB.Helper()
	w.Await(id, "done", approvals.Ticket.Done)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventApproved, approvals.EventExecuting, approvals.EventSucceeded)
	require.Equal(w.TB, 1, w.Upstream.CallsOf(id))
}

func TestSubmitDirectCommitsTheIntentWithTheTicket(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r, request, s := w.started(), w.Request(allowedCall), newSink()
	res, err := r.SubmitDirect(t.Context(), request)
	require.NoError(t, err)
	id := res.Ticket.ID
	require.Equal(t, approvals.Executing, res.Ticket.State)

	request.Submission.ID = w.Request(allowedCall).Submission.ID
	again, err := r.SubmitDirect(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, []any{true, id}, []any{again.Replayed, again.Ticket.ID})

	require.NoError(t, r.Direct(t.Context(), id, s))
	heads, status, _ := s.seen()
	require.Equal(t, []int{1, http.StatusOK}, []int{heads, status})
	w.requireSentOnce(id)
	require.Len(t, w.Upstream.Requests(), 1)
	require.Equal(t, 2, w.Number(`SELECT count(DISTINCT xmin::text) FROM audit_events WHERE ticket_id = $1`, id), "transactions")
}

func TestE2ESubmittedCallIsSentEvenIfDirectIsNeverCalled(t *testing.T) {
	t.Parallel()
	w := setup(t)
	res, err := w.started(jobstest.Sweeping).SubmitDirect(t.Context(), w.Request(allowedCall))
	require.NoError(t, err)
	w.requireSentOnce(res.Ticket.ID)
}

func TestSubmitDirectLeavesOtherCallsToDirect(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*jobstest.Shape){
		"a credential program": inTwoSteps,
		"a limit":              func(s *jobstest.Shape) { s.Swap = []string{"idempotent: false", "concurrency: 1"} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, change)
			r := w.started()
			res, err := r.SubmitDirect(t.Context(), w.Request(allowedCall))
			require.NoError(t, err)
			require.Equal(t, approvals.Approved, res.Ticket.State)
			require.NoError(t, r.Direct(t.Context(), res.Ticket.ID, newSink()))
			w.requireSentOnce(res.Ticket.ID)
		})
	}
}

func TestE2ESubmitDirectCommitsNoIntentThatItMayNotSend(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*world) *jobs.Runner{
		"no workers": func(w *world) *jobs.Runner { return w.Runner() },
		"a stricter policy": func(w *world) *jobs.Runner {
			w.Reload(func(s *jobstest.Shape) { s.Asked = true })
			return w.started()
		},
		"a halt": func(w *world) *jobs.Runner {
			r := w.started()
			dbtest.Eventually(w.TB, "the halt", func() bool {
				return r.Halt(w.TB.Context(), approvals.Actor{Kind: approvals.ActorPerson, Name: "olga", Via: "console"}, "a test") == nil
			})
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			request := w.Request(allowedCall)
			res, err := prepare(w).SubmitDirect(t.Context(), request)
			require.NoError(t, err)
			require.Equal(t, approvals.Approved, res.Ticket.State)
			require.Zero(t, jobstest.Claims(w.RequireWhole(res.Ticket.ID)))
			require.Empty(t, w.Upstream.Requests())
		})
	}
}

// slowOutbox keeps transactions from committing until proceed is closed.
type slowOutbox struct {
	tickets.Outbox
	reached chan struct{}
	proceed chan struct{}
}

func (o slowOutbox) Enqueue(ctx context.Context, tx pgx.Tx, effects []approvals.Effect) error {
	select {
	case o.reached <- struct{}{}:
	default:
	}
	<-o.proceed
	return o.Outbox.Enqueue(ctx, tx, effects)
}

func TestE2ECommitAfterTheRequestHasEndedStartsTheCall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	outbox := slowOutbox{w.Outbox, make(chan struct{}, 1), make(chan struct{})}
	r := w.started(func(c *jobs.Config) { c.Store = dbtest.Store(t, w.Pool, outbox) })
	request := w.Request(allowedCall)
	ctx, leave := context.WithCancel(t.Context())
	go func() { <-outbox.reached; leave() }()
	_, err := r.SubmitDirect(ctx, request)

	brief, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	waited := w.Store.AwaitSubmit(brief, request)
	close(outbox.proceed)
	require.ErrorIs(t, err, context.Canceled)
	require.Error(t, waited, "the transaction has not ended")
	require.NoError(t, w.Store.AwaitSubmit(t.Context(), request))
	w.requireSentOnce(request.Submission.ID)
}

func TestE2ESubmitDirectSendsOnlyIfItsLostCommitSucceeded(t *testing.T) {
	t.Parallel()
	for name, persist := range map[string]bool{"rolled back": false, "committed": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			pool := dbtest.PoolOf(t, newDBProxy(t, w.URL, string(approvals.EventExecuting), persist, 1).url)
			r := w.Runner(func(c *jobs.Config) { c.Store = dbtest.Store(t, pool, w.Outbox) })
			require.NoError(t, r.Start(t.Context()))
			request := w.Request(allowedCall)
			_, err := r.SubmitDirect(t.Context(), request)
			w.Halt(r) // waits for the call
			require.ErrorIs(t, err, pg.ErrUnavailable)
			if persist {
				w.requireSentOnce(request.Submission.ID)
				return
			}
			require.Empty(t, w.Upstream.Requests())
			require.Zero(t, w.Number(`SELECT count(*) FROM idempotency_keys`))
		})
	}
}

func TestE2ELostCommitUnderOnRepeatSendsNothing(t *testing.T) {
	t.Parallel()
	w := setup(t)
	pool := dbtest.PoolOf(t, newDBProxy(t, w.URL, string(approvals.EventExecuting), true, 1).url)
	r := w.started(func(c *jobs.Config) { c.Store = dbtest.Store(t, pool, w.Outbox) })
	request := w.Request(allowedCall)
	request.Plan.OnRepeat = true
	_, err := r.SubmitDirect(t.Context(), request)
	require.ErrorIs(t, err, durable.ErrCommitUnknown)
	w.AwaitState(request.Submission.ID, approvals.Failed)
	require.Empty(t, w.Upstream.Requests())
}
