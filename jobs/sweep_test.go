package jobs_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// lost deletes every job of a kind, as if River had forgotten it.
func (w *world) lost(kind string) {
	w.TB.Helper()
	require.NotZero(w.TB, w.SQL(`DELETE FROM river_job WHERE kind = $1`, kind), "there was no job to lose")
}

func TestE2ETicketGoesOnWhenItsJobIsLost(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		kind  string
		call  jobstest.Call
		until func(approvals.Ticket) bool
	}{
		{
			"expire",
			jobstest.Call{Plan: func(p *approvals.Plan) { p.ExpiresIn = 500 * time.Millisecond }},
			func(x approvals.Ticket) bool { return x.State == approvals.Expired },
		},
		{
			"remind",
			jobstest.Call{Plan: func(p *approvals.Plan) { p.Stages[0].RemindEvery = 300 * time.Millisecond }},
			func(x approvals.Ticket) bool { return x.Reminders >= 1 },
		},
		{
			"escalate",
			jobstest.Call{Plan: func(p *approvals.Plan) {
				p.Stages[0].Escalate = []approvals.Tier{{After: 300 * time.Millisecond, To: []string{"chen"}, Mode: approvals.ModeAdd}}
			}},
			func(x approvals.Ticket) bool { return x.Tiers[0] == 1 },
		},
		{"execute", jobstest.Call{Method: http.MethodGet}, func(x approvals.Ticket) bool { return x.State == approvals.Succeeded }},
		{"deliver", jobstest.Call{Method: http.MethodPatch}, func(x approvals.Ticket) bool { return x.CallbackState == approvals.CallbackDelivered }},
	} {
		t.Run(test.kind, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			id := w.Submit(test.call).ID
			if test.kind == "execute" || test.kind == "deliver" {
				w.lost(test.kind)
			}
			// A timer has no job before it is due, so losing it means that the scheduler does not run.
			w.Run(jobstest.Sweeping, func(c *jobs.Config) { c.AlarmEvery = time.Hour })
			w.Await(id, "where it should be without its job", test.until)
			w.RequireWhole(id)
			require.LessOrEqual(t, w.Upstream.CallsOf(id), 1)
		})
	}
}

func TestE2ENextAttemptOfADeliveryIsMadeWhenItsJobIsLost(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Statuses(500, 200)
	w.Run(jobstest.Sweeping, func(c *jobs.Config) { c.Schedule = []time.Duration{0, 3 * time.Second} })
	id := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
	w.Await(id, "tried once", func(approvals.Ticket) bool { return jobstest.Count(w.Events(id), approvals.EventCallbackFailed) == 1 })
	w.SQL(`DELETE FROM river_job WHERE kind = 'deliver' AND state = 'scheduled'`)
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	requireSameMessage(t, w.Receiver.Requests())
	require.Len(t, w.attempts(id), 2)
}

const deadWorker = "worker_dead"

// claimedByTheDead returns a ticket whose worker claimed it and died after one heartbeat. sent says whether it had
// committed the send intent.
func (w *world) claimedByTheDead(sent bool) string {
	w.TB.Helper()
	require.NoError(w.TB, w.Store.Heartbeat(w.TB.Context(), deadWorker))
	config := w.Config.Load()
	dir := config.Directory()
	x := w.approved(jobstest.Call{})
	w.SQL(`UPDATE river_job SET state = 'running', attempt = 1, attempted_at = now(), attempted_by = $1
		WHERE kind = 'execute' AND args @> jsonb_build_object('ticket_id', $2::text)`, []string{deadWorker}, x.ID)
	x = w.Advance(x.ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Claim(deadWorker, dir, config.Today(x), now)
	})
	if sent {
		up, _ := config.Upstream("billing")
		w.Advance(x.ID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.BeginExecution(x.Epoch, deadWorker, x.Binding(up.Digest).Digest(), dir, config.Today(x), now)
		})
	}
	return x.ID
}

func shortLease(c *jobs.Config) { c.Lease = 1500 * time.Millisecond }

func TestE2EUnsentClaimOfADeadWorkerIsExecutedByAnother(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.claimedByTheDead(false)
	w.Run(jobstest.Sweeping, shortLease)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventClaimReleased, approvals.EventExecuting, approvals.EventSucceeded,
		approvals.EventCallbackDelivered)
}

func TestE2ESentClaimOfADeadWorkerLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.claimedByTheDead(true)
	w.Run(jobstest.Sweeping, shortLease)
	x := w.AwaitTold(id, approvals.OutcomeUnknown, approvals.CallbackDelivered)
	require.Equal(t, "worker_lost", x.Problem.Code)
	settle.Wait(w.TB, w.URL)
	require.Zero(t, w.Upstream.CallsOf(id), "what may have been sent is never sent again")
	require.Equal(t, "worker_lost", w.callbacks(id)[0].Data.Error.Code)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventOutcomeUnknown, approvals.EventCallbackDelivered)
}

func TestE2ESentClaimOfADeadWorkerIsRetriedIfIdempotent(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Idempotent = true })
	id := w.claimedByTheDead(true)
	w.Run(jobstest.Sweeping, shortLease)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id), "with the ticket's id as its key")
	require.Equal(t, int64(2), w.Ticket(id).Epoch)
	w.RequireWhole(id)
}

func TestE2EClaimOfALivingWorkerIsNotTaken(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Upstream.Hangs()
	w.Run(shortLease, jobstest.Sweeping)
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the call", w.Upstream.Got)
	w.second(shortLease, jobstest.Sweeping)
	dbtest.Eventually(t, "three leases pass", func() bool {
		return w.Number(`SELECT count(*) FROM tickets WHERE id = $1 AND execution_started_at < clock_timestamp() - interval '4500 ms'`, id) == 1
	})
	require.Equal(t, approvals.Executing, w.Ticket(id).State)
	release()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	require.Zero(t, jobstest.Count(w.RequireWhole(id), approvals.EventClaimReleased))
}

func TestE2EDatabaseStallMarksNoWorkerDead(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Upstream.Hangs()
	w.Run(shortLease, jobstest.Sweeping)
	w.second(shortLease, jobstest.Sweeping)
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the call", w.Upstream.Got)

	conn := jobstest.Superuser(t, w.URL)
	for range 3 {
		tx, err := conn.Begin(t.Context())
		require.NoError(t, err)
		_, err = tx.Exec(t.Context(), `LOCK TABLE workers IN ACCESS EXCLUSIVE MODE`)
		require.NoError(t, err)
		_, err = tx.Exec(t.Context(), `SELECT pg_sleep(2.5)`) // more than a lease without any heartbeat
		require.NoError(t, err)
		require.NoError(t, tx.Rollback(t.Context()))
		dbtest.Eventually(t, "everybody is heard again", func() bool {
			return w.Number(`SELECT count(*) FROM workers WHERE heartbeat_at > clock_timestamp() - interval '1 s'`) == 2
		})
	}
	require.Equal(t, approvals.Executing, w.Ticket(id).State)
	release()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

func TestE2EDatabaseClockJumpKeepsLiveClaims(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Upstream.Hangs()
	w.Run(shortLease)
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the call", w.Upstream.Got)
	w.second(shortLease, jobstest.Sweeping)

	conn := jobstest.Superuser(t, w.URL)
	for range 5 { // an hour ahead, every heartbeat is an hour old
		_, err := conn.Exec(t.Context(), `UPDATE workers SET heartbeat_at = heartbeat_at - interval '1 hour'`)
		require.NoError(t, err)
		dbtest.Eventually(t, "everybody is heard again", func() bool {
			return w.Number(`SELECT count(*) FROM workers WHERE heartbeat_at > clock_timestamp() - interval '1 s'`) == 2
		})
	}
	require.Equal(t, approvals.Executing, w.Ticket(id).State)
	release()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Zero(t, jobstest.Count(w.RequireWhole(id), approvals.EventOutcomeUnknown))
}

// The clock always jumps at the worst moment: after the worker's heartbeat, and unnoticed by the sweeper's.
func TestE2EWorkerWithHeartbeatsKeepsItsClaim(t *testing.T) {
	t.Parallel()
	for name, jump := range map[string]string{"ahead": "1 hour", "back": "-1 hour"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			dead := w.claimedByTheDead(true)
			release := w.Upstream.Hangs()
			w.Run(shortLease, func(c *jobs.Config) { c.SweepEvery = time.Hour })
			id := w.approved(jobstest.Call{Method: http.MethodPost}).ID // a DELETE would wait for the dead worker's
			jobstest.Receive(t, "the call", w.Upstream.Got)
			_, err := jobstest.Superuser(t, w.URL).Exec(t.Context(), `
				CREATE FUNCTION jump() RETURNS trigger LANGUAGE plpgsql AS $$
					BEGIN NEW.heartbeat_at = NEW.heartbeat_at - interval '`+jump+`'; RETURN NEW; END $$;
				CREATE TRIGGER jump BEFORE UPDATE ON workers FOR EACH ROW WHEN (NEW.id = '`+w.Ticket(id).Worker+`') EXECUTE FUNCTION jump()`)
			require.NoError(t, err)
			w.second(shortLease, jobstest.Sweeping)
			w.AwaitState(dead, approvals.OutcomeUnknown) // so the sweeper has had time to decide
			require.Equal(t, approvals.Executing, w.Ticket(id).State)
			release()
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
			require.Equal(t, 1, w.Upstream.CallsOf(id))
		})
	}
}

// A new process has not seen the outage or the clock jump that preceded its start.
func TestE2ENewProcessWaitsForHeartbeatsBeforeItSweeps(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.claimedByTheDead(true)
	w.SQL(`UPDATE workers SET heartbeat_at = heartbeat_at - interval '1 hour'`)
	w.Run(jobstest.Sweeping, func(c *jobs.Config) { c.Lease, c.AlarmEvery = 10*time.Minute, time.Hour })
	for range 2 { // only a sweep ends them, and the first sweep is over when the second does
		w.AwaitState(w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExpiresIn = 50 * time.Millisecond }}).ID, approvals.Expired)
	}
	require.Equal(t, approvals.Executing, w.Ticket(id).State)
}

func TestE2EADeadWorkerIsFoundAlthoughTheDatabasesClockWasSetBack(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.claimedByTheDead(false)
	_, err := jobstest.Superuser(t, w.URL).Exec(t.Context(), `UPDATE workers SET heartbeat_at = heartbeat_at + interval '1 hour'`)
	require.NoError(t, err)
	w.Run(jobstest.Sweeping, shortLease)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}

func TestRunningJobsOfDeadWorkersAreGivenToOthers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	space := jobstest.NewWorkspace(t)
	asked := w.Submit(jobstest.Call{}).ID
	allowed := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	denied := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
	taken := w.SQL(`UPDATE river_job SET state = 'running', attempt = 1, attempted_at = now(), attempted_by = $1
		WHERE kind IN ('notify', 'execute', 'deliver')`, []string{"worker_before", deadWorker})
	require.Equal(t, int64(3), taken)
	// The graces are long: only the rescue can do it.
	w.Run(shortLease, w.WithSlack(space.Client()), func(c *jobs.Config) { c.SweepEvery = 100 * time.Millisecond })
	space.AwaitTitles("Approval needed")
	w.AwaitTold(allowed, approvals.Succeeded, approvals.CallbackDelivered)
	w.AwaitTold(denied, approvals.Denied, approvals.CallbackDelivered)
	for _, id := range []string{asked, allowed, denied} {
		w.RequireWhole(id)
	}
}

func TestE2ETwoSweepersDoEverythingOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	short := func(p *approvals.Plan) { p.ExpiresIn = 200 * time.Millisecond }
	var expiring, allowed, denied, unsent, sent []string
	for range 10 {
		expiring = append(expiring, w.Submit(jobstest.Call{Plan: short}).ID)
		allowed = append(allowed, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
		denied = append(denied, w.Submit(jobstest.Call{Method: http.MethodPatch}).ID)
		unsent = append(unsent, w.claimedByTheDead(false))
		sent = append(sent, w.claimedByTheDead(true))
	}
	w.SQL(`DELETE FROM river_job`)
	w.Run(jobstest.Sweeping, shortLease)
	w.second(jobstest.Sweeping, shortLease)
	w.second(jobstest.Sweeping, shortLease)
	for _, group := range []struct {
		ids   []string
		state approvals.State
		event approvals.EventType
		calls int
	}{
		{expiring, approvals.Expired, approvals.EventExpired, 0},
		{allowed, approvals.Succeeded, approvals.EventExecuting, 1},
		{denied, approvals.Denied, approvals.EventDenied, 0},
		{unsent, approvals.Succeeded, approvals.EventClaimReleased, 1},
		{sent, approvals.OutcomeUnknown, approvals.EventOutcomeUnknown, 0},
	} {
		for _, id := range group.ids {
			w.AwaitTold(id, group.state, approvals.CallbackDelivered)
			require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), group.event))
			require.Equal(t, group.calls, w.Upstream.CallsOf(id))
		}
	}
}

func TestProcessReleasesItsOwnStrayClaim(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(func(c *jobs.Config) { c.SweepEvery = 100 * time.Millisecond }) // its lease is long, and no other process would take it
	var worker string
	require.NoError(t, w.Pool.QueryRow(t.Context(), `SELECT id FROM workers`).Scan(&worker))

	// Approved and claimed in its name without a job, as after a commit whose reply was lost.
	jobless := dbtest.Store(t, w.Pool, &dbtest.Outbox{})
	req := w.Request(jobstest.Call{Method: http.MethodGet})
	res, err := jobless.Submit(t.Context(), req)
	require.NoError(t, err)
	id := res.Ticket.ID
	_, err = jobless.Advance(t.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Claim(worker, req.Directory, x.Plan, now)
	})
	require.NoError(t, err)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventClaimReleased))
}

func TestE2EStuckSweepDoesNotBlockOtherProcesses(t *testing.T) {
	t.Parallel()
	w := setup(t)
	stuck := jobstest.Superuser(t, w.URL)
	_, err := stuck.Exec(t.Context(), `SELECT pg_advisory_lock(hashtextextended('countersign/sweep', 0))`)
	require.NoError(t, err)
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExpiresIn = 200 * time.Millisecond }}).ID
	orphan := w.claimedByTheDead(true)
	w.SQL(`DELETE FROM river_job`)
	w.Run(jobstest.Sweeping, shortLease)
	w.AwaitTold(id, approvals.Expired, approvals.CallbackDelivered)
	w.AwaitTold(orphan, approvals.OutcomeUnknown, approvals.CallbackDelivered)
}

// The database shows the job as running in a live process, which never received it.
func TestE2EJobWhoseFetchWasLostIsRescued(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	w.SQL(`DELETE FROM river_job`)
	w.Run(shortLease, func(c *jobs.Config) { c.SweepEvery = 100 * time.Millisecond })
	w.SQL(`INSERT INTO river_job (kind, queue, state, args, max_attempts, attempt, attempted_by, attempted_at)
		SELECT 'execute', 'execute', 'running', jsonb_build_object('ticket_id', $1::text), 5, 1, ARRAY[w.id], now() FROM workers w`, id)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireWhole(id)
}

// The service was stopped for longer than its partitions last.
func TestMissingPartitionsAreCreatedAtStart(t *testing.T) {
	t.Parallel()
	w := setup(t)
	conn := jobstest.Superuser(t, w.URL)
	months := func() (n int) {
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM audit_months()`).Scan(&n))
		return n
	}
	before := months()
	var last string
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT month::text FROM audit_months() ORDER BY until DESC LIMIT 1`).Scan(&last))
	_, err := conn.Exec(t.Context(), `ALTER TABLE audit_events DETACH PARTITION `+last+`; DROP TABLE `+last)
	require.NoError(t, err)
	w.Run()
	dbtest.Eventually(t, "the last month is there again", func() bool { return months() == before })
}
