package jobs_test

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/test/jobstest"
)

const missing = "tkt_00000000000000000000000000"

// oneOfEach is an effect of every type; a test compares it with the source.
func oneOfEach(at time.Time) []approvals.Effect {
	return []approvals.Effect{
		approvals.Notify{TicketID: missing, Seq: 1 << 40},
		approvals.UpdateCard{TicketID: missing},
		approvals.RemindAt{TicketID: missing, Stage: 9, Number: 20, At: at},
		approvals.EscalateAt{TicketID: missing, Stage: 9, Tier: 10, At: at},
		approvals.ExpireAt{TicketID: missing, At: at},
		approvals.ReleaseAt{TicketID: missing, At: at},
		approvals.FetchPreview{TicketID: missing, At: at},
		approvals.Execute{TicketID: missing, At: at},
		approvals.Deliver{TicketID: missing, Seq: 1 << 40, At: at},
	}
}

// effectTypes reads from the source which types are effects.
func effectTypes(t *testing.T) []string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../approvals/effect.go", nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	var out []string
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Name.Name == "effect" {
			receiver, ok := f.Recv.List[0].Type.(*ast.Ident)
			require.True(t, ok)
			out = append(out, receiver.Name)
		}
	}
	return out
}

type jobRow struct {
	Kind, Queue, State string
	Bytes              int
	Args               map[string]any
}

func (w *world) jobRows() []jobRow {
	w.TB.Helper()
	rows, err := w.Pool.Query(w.TB.Context(), `SELECT kind, queue, state::text, octet_length(args::text), args FROM river_job ORDER BY id`)
	require.NoError(w.TB, err)
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[jobRow])
	require.NoError(w.TB, err)
	return out
}

func TestEveryEffectBecomesAJobThatHasAWorkerAndAQueueOfItsOwn(t *testing.T) {
	t.Parallel()
	var named []string
	for _, e := range oneOfEach(time.Time{}) {
		named = append(named, reflect.TypeOf(e).Name())
	}
	require.ElementsMatch(t, effectTypes(t), named, "an effect that this test does not know")

	w := setup(t)
	w.Enqueue(oneOfEach(time.Time{})...)
	queues := make(map[string]bool)
	for _, j := range w.jobRows() {
		require.Equal(t, j.Kind, j.Queue)
		require.False(t, queues[j.Queue], "two effects share the queue %s", j.Queue)
		queues[j.Queue] = true
	}
	require.Len(t, queues, len(named))

	w.Run()
	dbtest.Eventually(t, "a worker takes every kind", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE state = 'completed'`) == len(named)
	})
	require.Zero(t, w.Number(`SELECT count(*) FROM river_job WHERE errors IS NOT NULL`), "a job for a missing ticket is a quiet no-op")
}

func TestJobArgumentsAreIdsAndSmall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Enqueue(oneOfEach(time.Time{})...)
	allowed := map[string]bool{"ticket_id": true, "seq": true, "stage": true, "number": true, "tier": true}
	for _, j := range w.jobRows() {
		require.LessOrEqual(t, j.Bytes, 200, "arguments of %s", j.Kind)
		require.Equal(t, missing, j.Args["ticket_id"])
		for name := range j.Args {
			require.True(t, allowed[name], "%s has the argument %s", j.Kind, name)
		}
	}
}

func TestTimersWaitInTheirTicketAndRetriesAsJobs(t *testing.T) {
	t.Parallel()
	w := setup(t)
	at := jobstest.WallClock().Add(time.Hour).Truncate(time.Microsecond)
	w.Enqueue(oneOfEach(at)...)
	scheduled := w.Number(`SELECT count(*) FROM river_job WHERE state = 'scheduled' AND scheduled_at = $1`, at)
	require.Equal(t, 2, scheduled, "execute, deliver")
	require.Zero(t, w.Number(`SELECT count(*) FROM river_job WHERE kind IN ('remind', 'escalate', 'expire', 'release')`))
	require.Equal(t, 2, w.Number(`SELECT count(*) FROM river_job WHERE state = 'available'`), "notify, update_card")
}

// The database's clock decides when a job is due, so it must also set the time. A process's clock may be minutes ahead.
func TestAJobIsDueAtOnceWhateverTheClockOfItsProcessSays(t *testing.T) {
	t.Parallel()
	w := setup(t)
	outbox, err := jobs.NewOutbox()
	require.NoError(t, err)
	for _, n := range []int{1, 50} { // inserted one way and the other
		require.NoError(t, pgx.BeginFunc(t.Context(), w.Pool, func(tx pgx.Tx) error {
			require.NoError(t, outbox.Enqueue(t.Context(), tx, slices.Repeat([]approvals.Effect{approvals.Execute{TicketID: missing}}, n)))
			var due int
			require.NoError(t, tx.QueryRow(t.Context(), `SELECT count(*) FROM river_job WHERE state = 'available' AND scheduled_at = now() AND created_at = now()`).Scan(&due))
			require.Equal(t, n, due)
			return nil
		}))
	}
}

var errRolledBack = errors.New("rolled back")

func TestATransactionThatRollsBackLeavesNoJob(t *testing.T) {
	t.Parallel()
	w := setup(t)
	err := pgx.BeginFunc(t.Context(), w.Pool, func(tx pgx.Tx) error {
		require.NoError(t, w.Outbox.Enqueue(t.Context(), tx, oneOfEach(time.Time{})))
		return errRolledBack
	})
	require.ErrorIs(t, err, errRolledBack)
	require.Empty(t, w.jobRows())

	_, err = w.Store.Advance(t.Context(), tickets.Ref{ID: missing}, func(approvals.Ticket, time.Time) (approvals.Transition, error) {
		t.Error("a verb was called for a missing ticket")
		return approvals.Transition{}, nil
	})
	require.Equal(t, approvals.CodeNotFound, approvals.ErrorCode(err))
	require.Empty(t, w.jobRows())
}

func TestNotificationsOfOneCommitShareAJob(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Enqueue(
		approvals.UpdateCard{TicketID: missing}, approvals.Notify{TicketID: missing, Seq: 1}, approvals.UpdateCard{TicketID: missing},
		approvals.UpdateCard{TicketID: "tkt_other"}, approvals.Notify{TicketID: "tkt_other", Seq: 3}, approvals.UpdateCard{TicketID: missing},
	)
	told := make(map[string]any)
	for _, j := range w.jobRows() {
		told[j.Kind] = j.Args
	}
	require.Equal(t, map[string]any{
		"update_cards": map[string]any{"ticket_ids": []any{missing, "tkt_other"}},
		"notify_all": map[string]any{"events": []any{
			map[string]any{"ticket_id": missing, "seq": 1.0}, map[string]any{"ticket_id": "tkt_other", "seq": 3.0},
		}},
	}, told)
	w.Enqueue() // nothing is no error
}

func TestNewNamesTheMissingFields(t *testing.T) {
	t.Parallel()
	_, err := jobs.New(jobs.Config{})
	require.ErrorContains(t, err, "required")
}

func TestARunnerThatWasNeverStartedStopsAtOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Halt(w.Runner())
}
