package db_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/db/slackstate"
)

func TestVitalsCountBacklogAndUnknownOutcomes(t *testing.T) {
	t.Parallel()
	f := setup(t)
	back := past(t, f)
	prepare(t, f.store, verb{})
	prepare(t, f.store, verb{after: []string{"Decide"}})
	stuck := prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution"}})
	doubtful := prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution"}})
	back(`UPDATE tickets SET updated_at = updated_at - interval '4 minutes' WHERE id = $1`, stuck)
	back(`UPDATE tickets SET state = 'outcome_unknown', finished_at = now(), claimed_by = NULL WHERE id = $1`, doubtful)
	due := job(t, superuser(t, f.url), "execute", "available", "{}")
	back(`UPDATE river_job SET queue = 'execute', scheduled_at = now() - interval '1 hour' WHERE id = $1`, due)
	lost := job(t, superuser(t, f.url), "execute", "available", "{}")
	back(`UPDATE river_job SET state = 'discarded', finalized_at = now() WHERE id = $1`, lost)
	require.NoError(t, f.store.Heartbeat(t.Context(), "w1"))
	for _, config := range []string{"old", "new", "new"} {
		require.NoError(t, f.store.ReportProcess(t.Context(), execution.Process{ID: execution.NewProcessID(), Config: config}))
	}

	got, err := f.store.Vitals(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 2, got.Configurations)
	require.Equal(t, map[approvals.State]int64{
		approvals.Pending: 1, approvals.NeedsInfo: 0, approvals.Approved: 1, approvals.Executing: 1,
	}, got.Open)
	require.EqualValues(t, 1, got.Unknown, "an operator has to resolve it")
	require.EqualValues(t, 1, got.Stuck, "no upstream takes that long")
	require.EqualValues(t, 1, got.Workers)
	require.EqualValues(t, 1, got.Abandoned)
	require.False(t, got.Led, "no runner is there")
	back(`INSERT INTO river_leader (elected_at, expires_at, leader_id, name) VALUES (now(), now() + interval '1 hour', $1, 'default')`, "w1")
	led, err := f.store.Vitals(t.Context())
	require.NoError(t, err)
	require.True(t, led.Led)
	require.Positive(t, got.Unlogged, "nobody integrates here")
	require.Positive(t, got.LogLag)
	require.Nil(t, got.Checkpoint)
	names := make(map[string]int64)
	for _, q := range got.Queues {
		names[q.Name] = q.Waiting
		if q.Name == "execute" {
			require.GreaterOrEqual(t, q.Oldest, time.Hour)
		}
	}
	require.EqualValues(t, 1, names["execute"])
	require.Positive(t, names["callbacks"], "what is owed of their events")
	require.Subset(t, names, map[string]int64{"notify": 0, "deliver": 0, "slack": 0}, "an empty queue is not missing")
}

// An approved call that cannot be sent must be reported before it expires. A scheduled one is not late.
func TestAnApprovedCallIsLateOnceItIsDue(t *testing.T) {
	t.Parallel()
	f := setup(t)
	back := past(t, f)
	scheduled := prepare(t, f.store, verb{after: []string{"Decide"}})
	back(`UPDATE tickets SET approved_at = approved_at - interval '2 hours' WHERE id = $1`, scheduled)
	back(`UPDATE calls SET not_before = now() + interval '1 hour' WHERE ticket_id = $1`, scheduled)
	got, err := f.store.Vitals(t.Context())
	require.NoError(t, err)
	require.Zero(t, got.ApprovedOldest)

	waiting := prepare(t, f.store, verb{after: []string{"Decide"}})
	back(`UPDATE tickets SET approved_at = approved_at - interval '1 hour' WHERE id = $1`, waiting)
	got, err = f.store.Vitals(t.Context())
	require.NoError(t, err)
	require.InDelta(t, time.Hour, got.ApprovedOldest, float64(time.Minute))
}

// A log that has stopped at an event of the service is as far behind as one that has stopped at a ticket's.
func TestTheLagOfTheLogIsThatOfEveryEvent(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.NoteServiceEvent(t.Context(), "calls", "calls.halted", approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, nil))
	prepare(t, f.store, verb{})
	past(t, f)(`UPDATE service_events SET at = at - interval '1 hour'`)
	got, err := f.store.Vitals(t.Context())
	require.NoError(t, err)
	require.GreaterOrEqual(t, got.LogLag, time.Hour)
}

// While the log is held every event gets its place, none is signed for, and no call is made: that is to be heard of.
func TestEventCountsAsLagUntilACheckpointCoversIt(t *testing.T) {
	t.Parallel()
	f := setup(t)
	prepare(t, f.store, verb{})
	back := past(t, f)
	back(`UPDATE audit_events SET at = at - interval '1 hour'`)
	back(`WITH p AS (DELETE FROM audit_pending RETURNING id, stream, seq)
		INSERT INTO audit_leaves SELECT row_number() OVER (ORDER BY id) - 1, stream, seq, decode(repeat('00', 32), 'hex') FROM p`)
	got, err := f.store.Vitals(t.Context())
	require.NoError(t, err)
	require.Zero(t, got.Unlogged)
	require.GreaterOrEqual(t, got.LogLag, time.Hour)
}

// Otherwise the alert for missing workers would be silent until the clock caught up.
func TestDeadWorkerIsNotCountedAfterTheClockGoesBack(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.Heartbeat(t.Context(), "dead"))
	require.NoError(t, f.store.Heartbeat(t.Context(), "alive"))
	past(t, f)(`UPDATE workers SET heartbeat_at = heartbeat_at + interval '1 hour' WHERE id = 'dead'`)
	got, err := f.store.Vitals(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, got.Workers)
}

// While Slack is away every message is put off after each try, and is late all the same.
func TestPostponedMessageReportsItsRealDelay(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.QueuePosts(t.Context(), []slackstate.Post{note("a", "C1", 2)}))
	past(t, f)(`UPDATE slack_outbox SET created_at = created_at - interval '1 hour', attempts = 9, due_at = now() + interval '1 minute'`)
	got, err := f.store.Vitals(t.Context())
	require.NoError(t, err)
	at := slices.IndexFunc(got.Queues, func(q execution.QueueVitals) bool { return q.Name == "slack" })
	require.EqualValues(t, 1, got.Queues[at].Waiting)
	require.GreaterOrEqual(t, got.Queues[at].Oldest, time.Hour)
}
