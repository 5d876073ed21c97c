package db_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// occupied blocks every batch worker, so that the changes requested before release are batched.
func (f fixture) occupied(t *testing.T) (release func()) {
	t.Helper()
	entered, leave := make(chan struct{}), make(chan struct{})
	var busy sync.WaitGroup
	for range db.ChangeWorkers {
		id := f.submit(t, plan(stage(1))).ID
		busy.Go(func() {
			_, _ = f.store.Advance(t.Context(), tickets.Ref{ID: id}, func(approvals.Ticket, time.Time) (approvals.Transition, error) {
				entered <- struct{}{}
				<-leave
				return approvals.Transition{}, nil
			})
		})
		<-entered
	}
	return sync.OnceFunc(func() {
		close(leave)
		busy.Wait()
	})
}

// viewed is a verb that always does something.
func viewed(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
	return t.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: t.Caller, Via: "api"}, "", now)
}

// together queues a change of each ticket while the workers are blocked, and returns the results.
func (f fixture) together(t *testing.T, ids []string, verbs map[string]tickets.Decide, meanwhile func(answered <-chan string)) map[string]error {
	t.Helper()
	release := f.occupied(t)
	defer release()
	var mu sync.Mutex
	var asked sync.WaitGroup
	errs, answered := make(map[string]error), make(chan string, len(ids))
	for _, id := range ids {
		asked.Go(func() {
			verb := verbs[id]
			if verb == nil {
				verb = viewed
			}
			_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, verb)
			mu.Lock()
			defer mu.Unlock()
			errs[id] = err
			answered <- id
		})
	}
	dbtest.Eventually(t, "all wait", func() bool { return f.store.QueuedChanges() == len(ids) })
	release()
	meanwhile(answered)
	asked.Wait()
	return errs
}

func nothing(<-chan string) {}

func (f fixture) submits(t *testing.T, n int) (ids []string) {
	t.Helper()
	for range n {
		ids = append(ids, f.submit(t, plan(stage(1))).ID)
	}
	return ids
}

func TestE2EChangesThatWaitShareTransactions(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ids := f.submits(t, 20)
	for id, err := range f.together(t, ids, nil, nothing) {
		require.NoError(t, err, id)
		require.Equal(t, approvals.Cancelled, f.ticket(t, id).State)
		f.whole(t, id, approvals.EventCreated, approvals.EventCancelled)
	}
	var transactions int
	require.NoError(t, dbtest.PoolOf(t, f.url).QueryRow(t.Context(), `SELECT count(DISTINCT tx) FROM audit_events WHERE type = 'ticket.cancelled'`).Scan(&transactions))
	require.LessOrEqual(t, transactions, 2*db.ChangeWorkers)
}

func TestBadChangeDoesNotFailItsBatch(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ids := f.submits(t, 6)
	bad := map[string]tickets.Decide{
		ids[1]: func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			tr, err := viewed(t, now)
			tr.Ticket.State = "nonsense" // which no constraint lets through
			return tr, err
		},
		ids[3]: func(approvals.Ticket, time.Time) (approvals.Transition, error) {
			return approvals.Transition{}, &approvals.Error{Code: approvals.CodeConflict, Message: "no"}
		},
	}
	errs := f.together(t, ids, bad, nothing)
	for i, id := range ids {
		switch i {
		case 1:
			require.ErrorContains(t, errs[id], "violates check constraint")
			require.Equal(t, approvals.Pending, f.ticket(t, id).State)
		case 3:
			require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(errs[id]))
		default:
			require.NoError(t, errs[id])
			require.Equal(t, approvals.Cancelled, f.ticket(t, id).State)
		}
	}
}

func TestPanicInDecideReachesItsCaller(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.submits(t, 1)[0]
	require.PanicsWithValue(t, "mine", func() {
		_, _ = f.store.Advance(t.Context(), tickets.Ref{ID: id}, func(approvals.Ticket, time.Time) (approvals.Transition, error) { panic("mine") })
	})
	_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, viewed)
	require.NoError(t, err)
}

func TestLockedTicketDoesNotStallItsBatch(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ids := f.submits(t, 5)
	holder := dbtest.Hold(t, dbtest.PoolOf(t, f.url), `SELECT 1 FROM tickets WHERE id = $1 FOR UPDATE`, ids[2])
	errs := f.together(t, ids, nil, func(answered <-chan string) {
		for range len(ids) - 1 {
			require.NotEqual(t, ids[2], <-answered)
		}
		require.NoError(t, holder.Rollback(t.Context()))
	})
	for _, id := range ids {
		require.NoError(t, errs[id])
	}
}

func TestCancelledQueuedChangeIsNotApplied(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.submits(t, 1)[0]
	release := f.occupied(t)
	defer release()
	ctx, leave := context.WithCancel(t.Context())
	answered := make(chan error, 1)
	go func() {
		_, err := f.store.Advance(ctx, tickets.Ref{ID: id}, func(approvals.Ticket, time.Time) (approvals.Transition, error) {
			t.Error("a verb was called for somebody who has gone away")
			return approvals.Transition{}, nil
		})
		answered <- err
	}()
	dbtest.Eventually(t, "it waits", func() bool { return f.store.QueuedChanges() == 1 })
	leave()
	require.ErrorIs(t, <-answered, context.Canceled)
	release()
	require.Equal(t, approvals.Pending, f.ticket(t, id).State)
}

func TestVersionConflictWritesNothing(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.submits(t, 1)[0]
	conn := superuser(t, f.url)
	exec(t, conn, `CREATE FUNCTION skip_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
		CREATE TRIGGER skip_row BEFORE UPDATE ON tickets FOR EACH ROW EXECUTE FUNCTION skip_row()`)
	before := contents(t, conn)
	_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, viewed)
	require.ErrorContains(t, err, "write conflict in tickets: 0 of 1 rows")
	require.Equal(t, before, contents(t, conn))
}

// Postgres would store such an event, but no view could read it.
func TestEventWithANULIsRefused(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.submits(t, 1)[0]
	withReason := func(reason string) error {
		_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			tr, err := viewed(x, now)
			tr.Events[0].Data.Reason = reason
			return tr, err
		})
		return err
	}
	require.ErrorContains(t, withReason("a\x00"), "unsupported Unicode escape sequence")
	require.NoError(t, withReason(`a\u0000`))
	require.Len(t, rowsOf(t, superuser(t, f.url), `SELECT seq FROM ticket_events WHERE data->>'reason' = 'a\u0000'`), 1)
}

func TestWriteThatPostgresRefusesIsNotInDoubt(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.submits(t, 1)[0]
	exec(t, superuser(t, f.url), `CREATE FUNCTION no_room() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE too_many_connections; END $$;
		CREATE TRIGGER no_room BEFORE UPDATE ON tickets FOR EACH ROW EXECUTE FUNCTION no_room()`)
	_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, viewed)
	require.ErrorIs(t, err, pg.ErrUnavailable)
	require.NotErrorIs(t, err, durable.ErrCommitUnknown)
}
