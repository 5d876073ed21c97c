package db_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/slackstate"
	"countersign/db/tickets"
)

// past edits rows as if time had passed; the guards look away.
func past(t *testing.T, f fixture) func(sql string, args ...any) {
	t.Helper()
	conn := superuser(t, f.url)
	exec(t, conn, `SET session_replication_role = replica`)
	return func(sql string, args ...any) {
		t.Helper()
		exec(t, conn, sql, args...)
		f.store.Unlearn()
	}
}

// job stands for one of River's.
func job(t *testing.T, conn *pgx.Conn, kind, state, args string, attemptedBy ...string) int64 {
	t.Helper()
	var id int64
	require.NoError(t, conn.QueryRow(t.Context(), `INSERT INTO river_job (kind, queue, state, args, max_attempts, attempt, attempted_by, finalized_at)
		VALUES ($1, $1, $2::text::river_job_state, $3, 3, 1, $4, CASE WHEN $2::text IN ('completed', 'discarded') THEN now() END) RETURNING id`,
		kind, state, args, attemptedBy).Scan(&id))
	return id
}

func TestClaimIsOrphanedWhenHeartbeatsStop(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	claimed := prepare(t, f.store, verb{after: []string{"Decide", "Claim"}})
	executing := prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution"}})
	prepare(t, f.store, verb{after: []string{"Decide"}})
	lived(t, f.store)
	both := []execution.Claim{{TicketID: claimed, Epoch: 1}, {TicketID: executing, Epoch: 1}}
	orphans := func() []execution.Claim {
		t.Helper()
		got, err := f.store.Orphans(ctx, 10)
		require.NoError(t, err)
		return got
	}
	require.Equal(t, both, orphans(), "of a worker that never said anything, the longest waiting first")
	require.NoError(t, f.store.Heartbeat(ctx, "w1"))
	require.Empty(t, orphans(), "of a worker that is alive")
	past(t, f)(`UPDATE workers SET heartbeat_at = heartbeat_at - interval '61 minutes'`)
	require.Empty(t, orphans(), "of a worker whose heartbeat only looks old")
	require.True(t, dismiss(t, f.store, beatOf(t, f.store, "w1")))
	require.Equal(t, both, orphans(), "of a worker that was dismissed")
	one, err := f.store.Orphans(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, both[:1], one)
	require.NoError(t, f.store.Heartbeat(ctx, "w1"))
	require.Empty(t, orphans(), "of a worker that is back")
	require.NoError(t, f.store.Retire(ctx, "w1"))
	require.Equal(t, both, orphans(), "of a worker that has left without finishing")

	mine, err := f.store.ClaimsOf(ctx, "w1")
	require.NoError(t, err)
	require.Equal(t, both, mine)
	others, err := f.store.ClaimsOf(ctx, "w2")
	require.NoError(t, err)
	require.Empty(t, others)
}

func TestOverdueListsTicketsWhoseTimerIsLate(t *testing.T) {
	t.Parallel()
	f := setup(t)
	back := past(t, f)
	pending, asked, approved := prepare(t, f.store, verb{}), prepare(t, f.store, verbs["Answer"]), prepare(t, f.store, verbs["Claim"])
	later := prepare(t, f.store, verb{})
	back(`UPDATE tickets SET wake_at = now() - interval '3 minutes' WHERE id = $1`, approved)
	back(`UPDATE tickets SET wake_at = now() - interval '2 minutes' WHERE id = $1`, asked)
	back(`UPDATE tickets SET wake_at = now() - interval '90 seconds' WHERE id = $1`, pending)
	back(`UPDATE tickets SET wake_at = now() - interval '30 seconds' WHERE id = $1`, later)
	got, err := f.store.Overdue(t.Context(), time.Minute, 10)
	require.NoError(t, err)
	require.Equal(t, []string{approved, asked, pending}, got, "the latest first")
	got, err = f.store.Overdue(t.Context(), time.Minute, 2)
	require.NoError(t, err)
	require.Equal(t, []string{approved, asked}, got)
}

func TestUnstartedListsWhatIsReadyAndHasNoJob(t *testing.T) {
	t.Parallel()
	f := setup(t)
	back := past(t, f)
	conn := superuser(t, f.url)
	ready, done, busy := prepare(t, f.store, verbs["Claim"]), prepare(t, f.store, verbs["Claim"]), prepare(t, f.store, verbs["Claim"])
	idempotent := eventful()
	idempotent.Idempotent = true
	res, err := f.store.Submit(t.Context(), request(t, idempotent))
	require.NoError(t, err)
	again := res.Ticket.ID
	for _, name := range []string{"Decide", "Claim", "BeginExecution", "Abandon"} {
		_, err := f.store.Advance(t.Context(), tickets.Ref{ID: again}, verbs[name].do)
		require.NoError(t, err, name)
	}
	prepare(t, f.store, verbs["BeginExecution"]) // claimed
	prepare(t, f.store, verb{})                  // pending
	back(`UPDATE tickets SET updated_at = updated_at - interval '2 minutes'`)
	job(t, conn, "execute", "completed", `{"ticket_id": "`+done+`"}`)
	job(t, conn, "notify", "available", `{"ticket_id": "`+done+`"}`)
	for _, state := range []string{"available", "scheduled", "retryable", "running"} {
		id := job(t, conn, "execute", state, `{"ticket_id": "`+busy+`"}`)
		got, err := f.store.Unstarted(t.Context(), time.Minute, 10)
		require.NoError(t, err)
		require.Equal(t, []string{ready, done, again}, got, state)
		exec(t, conn, `DELETE FROM river_job WHERE id = $1`, id)
	}
	job(t, conn, "execute", "retryable", `{"ticket_id": "`+busy+`"}`)
	exec(t, conn, `UPDATE river_job SET scheduled_at = now() + interval '1 hour' WHERE state = 'retryable'`) // by a clock that is ahead
	prepare(t, f.store, verbs["Claim"])                                                                      // just now
	got, err := f.store.Unstarted(t.Context(), time.Minute, 10)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{ready, done, busy, again}, got)
	got, err = f.store.Unstarted(t.Context(), time.Minute, 2)
	require.NoError(t, err)
	require.Len(t, got, 2)
}

// TestE2ELostJobIsFoundAmongManyWaitingCalls has as many calls waiting as come together in minutes while all calls are halted.
func TestE2ELostJobIsFoundAmongManyWaitingCalls(t *testing.T) {
	t.Parallel()
	f := fixture{url: dbtest.Fresh(t), outbox: &dbtest.Outbox{}}
	f.store = dbtest.Store(t, dbtest.PoolOf(t, f.url), f.outbox)
	lost := prepare(t, f.store, verbs["Claim"])
	back := past(t, f)
	back(`UPDATE tickets SET updated_at = updated_at - interval '2 minutes'`)
	const others = `generate_series(1, 20000) AS n, lateral (SELECT 'tkt_' || lpad(n::text, 26, '0') AS id) AS other`
	back(`INSERT INTO tickets SELECT clone.* FROM tickets t, ` + others + `, jsonb_populate_record(t, jsonb_build_object('id', other.id)) clone`)
	back(`INSERT INTO calls SELECT clone.* FROM calls c, ` + others + `, jsonb_populate_record(c, jsonb_build_object('ticket_id', other.id)) clone`)
	back(`INSERT INTO river_job (kind, queue, args, max_attempts) SELECT 'execute', 'execute', jsonb_build_object('ticket_id', other.id), 5 FROM ` + others)
	ctx, cancel := context.WithTimeout(t.Context(), dbtest.Stretch(5*time.Second))
	defer cancel()
	got, err := f.store.Unstarted(ctx, time.Minute, 10)
	require.NoError(t, err)
	require.Equal(t, []string{lost}, got)
}

func TestJobsOfDeadWorkersAreRescued(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	require.NoError(t, f.store.Heartbeat(t.Context(), "alive"))
	require.NoError(t, f.store.Heartbeat(t.Context(), "silent"))
	require.True(t, dismiss(t, f.store, beatOf(t, f.store, "silent")))
	lost := []int64{
		job(t, conn, "execute", "running", `{}`, "alive", "silent"), job(t, conn, "execute", "running", `{}`, "never known"),
	}
	kept := []int64{
		job(t, conn, "execute", "running", `{}`, "silent", "alive"), job(t, conn, "execute", "completed", `{}`, "silent"),
		job(t, conn, "execute", "retryable", `{}`, "silent"), job(t, conn, "of the next release", "running", `{}`, "alive"),
	}
	long, last := job(t, conn, "execute", "running", `{}`, "alive"), job(t, conn, "execute", "running", `{}`, "silent")
	exec(t, conn, `UPDATE river_job SET attempted_at = now() - interval '1 hour' WHERE id = ANY($1)`, []int64{long, kept[3]})
	lost = append(lost, long)
	exec(t, conn, `UPDATE river_job SET attempt = max_attempts WHERE id = $1`, last)
	states := func(ids []int64) (out []string) {
		for _, id := range ids {
			var s string
			require.NoError(t, conn.QueryRow(t.Context(), `SELECT state || ' ' || attempt FROM river_job WHERE id = $1`, id).Scan(&s))
			out = append(out, s)
		}
		return out
	}
	before := states(kept)
	n, err := f.store.RescueJobs(t.Context(), time.Minute, []string{"execute", "notify"})
	require.NoError(t, err)
	require.EqualValues(t, 4, n)
	require.Equal(t, []string{"available 1", "available 1", "available 1"}, states(lost), "the attempt stays counted")
	require.Equal(t, []string{"discarded 3"}, states([]int64{last}))
	require.Equal(t, before, states(kept))
}

func TestExclusivelyRunsOnceAtATime(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	var inside, runs atomic.Int32
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 20 {
				err := f.store.Exclusively(ctx, "sweep", func(context.Context) error {
					defer inside.Add(-1)
					if inside.Add(1) != 1 {
						t.Error("two at once")
					}
					runs.Add(1)
					return nil
				})
				if err != nil {
					t.Errorf("exclusively: %v", err)
				}
			}
		})
	}
	wg.Wait()
	require.Positive(t, runs.Load())

	failed := errors.New("failed")
	require.ErrorIs(t, f.store.Exclusively(ctx, "sweep", func(ctx context.Context) error {
		err := f.store.Exclusively(ctx, "sweep", func(context.Context) error { return errors.New("ran in spite of the lock") })
		require.NoError(t, err)
		err = f.store.Exclusively(ctx, "another name", func(context.Context) error { return failed })
		require.ErrorIs(t, err, failed)
		cancel() // a shutdown in the middle
		return failed
	}), failed)
	ran := false
	require.NoError(t, f.store.Exclusively(t.Context(), "sweep", func(context.Context) error { ran = true; return nil }))
	require.True(t, ran, "the lock was given back")
}

func TestCleanupDeletesOnlyExpiredRows(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx := t.Context()
	back := past(t, f)
	submit := func(age string, finished bool) tickets.SubmitRequest {
		t.Helper()
		req := request(t, eventful())
		_, err := f.store.Submit(ctx, req)
		require.NoError(t, err)
		if finished {
			_, err := f.store.Advance(ctx, tickets.Ref{ID: req.Submission.ID}, verbs["Cancel"].do)
			require.NoError(t, err)
		}
		back(`UPDATE idempotency_keys SET created_at = created_at - $2::interval WHERE ticket_id = $1`, req.Submission.ID, age)
		back(`UPDATE tickets SET finished_at = finished_at - $2::interval WHERE id = $1`, req.Submission.ID, age)
		return req
	}
	over, open, recent := submit("25 hours", true), submit("25 hours", false), submit("23 hours", true)
	long := submit("25 hours", true) // asked long ago, over only now
	back(`UPDATE tickets SET finished_at = now() WHERE id = $1`, long.Submission.ID)

	old, young := strings.Repeat("a", 64), strings.Repeat("b", 64)
	for _, key := range []string{old, young} {
		taken, err := f.store.TakeInbound(ctx, inbound(key))
		require.NoError(t, err)
		require.True(t, taken)
	}
	back(`UPDATE slack_inbound SET at = at - interval '11 minutes' WHERE replay_key = $1`, old)

	for range 2 {
		require.NoError(t, f.store.Forget(ctx, 10*time.Minute, 24*time.Hour))
	}
	reuse := func(req tickets.SubmitRequest) (tickets.SubmitResult, error) {
		again := request(t, eventful())
		again.Key = req.Key
		return f.store.Submit(ctx, again)
	}
	for _, req := range []tickets.SubmitRequest{open, recent, long} {
		res, err := reuse(req)
		require.NoError(t, err)
		require.True(t, res.Replayed)
	}
	_, err := reuse(over)
	require.Equal(t, &tickets.KeyReusedError{Ticket: over.Submission.ID, Why: tickets.TooLate}, err)
	taken, err := f.store.TakeInbound(ctx, inbound(old))
	require.NoError(t, err)
	require.True(t, taken, "forgotten; its signature is long out of date")
	taken, err = f.store.TakeInbound(ctx, inbound(young))
	require.NoError(t, err)
	require.False(t, taken)
	requireChain(t, f.store, over.Submission.ID)
}

// Another session locks one of many old rows.
func TestE2ECleanupContinuesAfterAFailure(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.keyedOf(t, retired, "Cancel")
	back := past(t, f)
	back(`UPDATE tickets SET finished_at = finished_at - interval '25 hours'`)
	back(`INSERT INTO ticket_joins (ticket_id, bucket, by_key, fingerprint) VALUES ($1, sha256(''), false, sha256(''))`, id)
	back(`INSERT INTO slack_inbound (replay_key, at) SELECT encode(sha256(n::text::bytea), 'hex'), now() - interval '1 hour' FROM generate_series(1, 10001) n`)
	dbtest.Hold(t, dbtest.PoolOf(t, f.url), `SELECT 1 FROM ticket_joins WHERE ticket_id = $1 FOR UPDATE`, id)

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.store.Forget(ctx, 10*time.Minute, 24*time.Hour) }()
	super := superuser(t, f.url)
	dbtest.Eventually(t, "it to wait for the row", func() bool {
		return len(rowsOf(t, super, `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`)) > 0
	})
	cancel()
	require.Error(t, <-done)
	require.Empty(t, rowsOf(t, super, `SELECT 1 FROM slack_inbound`))
}

func inbound(key string) slackstate.Inbound {
	return slackstate.Inbound{Key: key, Kind: "interaction", Transport: "http", Body: []byte("payload={}")}
}

func TestAReplayFromSlackIsTakenOnce(t *testing.T) {
	t.Parallel()
	f := setup(t)
	key := strings.Repeat("c", 64)
	var taken atomic.Int32
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			ok, err := f.store.TakeInbound(t.Context(), inbound(key))
			if err != nil {
				t.Errorf("take inbound: %v", err)
			}
			if ok {
				taken.Add(1)
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 1, taken.Load())
	_, err := f.store.TakeInbound(t.Context(), inbound("short"))
	require.Error(t, err, "no digest")
}

func TestOvertakenWaiterIsEventuallyAdmitted(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	var ids []int64
	for i := range 4 {
		ids = append(ids, job(t, conn, "execute", "available", `{}`))
		exec(t, conn, `UPDATE river_job SET queue = 'execute', priority = 2, scheduled_at = now() - $2 * interval '1 minute' WHERE id = $1`, ids[i], i)
	}
	other := job(t, conn, "deliver", "available", `{}`)
	exec(t, conn, `UPDATE river_job SET queue = 'deliver', priority = 2, scheduled_at = now() - interval '1 hour' WHERE id = $1`, other)
	require.NoError(t, f.store.Promote(t.Context(), "execute", 30*time.Second, 2))
	let := rowsOf(t, conn, `SELECT id FROM river_job WHERE priority = 1 AND scheduled_at > now() - interval '30 seconds' ORDER BY scheduled_at DESC, id`)
	require.Len(t, let, 2, "a few at a time")
	require.ElementsMatch(t, []any{ids[2], ids[3]}, []any{let[0]["id"], let[1]["id"]}, "those that have waited longest, and at the end of the line")
	require.NoError(t, f.store.Promote(t.Context(), "execute", 30*time.Second, 2))
	require.Len(t, rowsOf(t, conn, `SELECT id FROM river_job WHERE priority = 1`), 3, "who has just come still waits")
}
