package db_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/retention"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/health"
)

// made is under which a context has the list of the statements that were made with it.
type made struct{}

// listing fills it.
type listing struct{}

func keep(ctx context.Context, sql string, args []any) {
	if strings.HasPrefix(sql, "SET ROLE ") { // the pool opens a connection with the context of the request that needs one
		return
	}
	if list, ok := ctx.Value(made{}).(*[]pgx.QueuedQuery); ok {
		*list = append(*list, pgx.QueuedQuery{SQL: sql, Arguments: args})
	}
}

func (listing) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	keep(ctx, q.SQL, q.Args)
	return ctx
}

func (listing) TraceBatchStart(ctx context.Context, _ *pgx.Conn, b pgx.TraceBatchStartData) context.Context {
	for _, q := range b.Batch.QueuedQueries {
		keep(ctx, q.SQL, q.Arguments)
	}
	return ctx
}

func (listing) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (listing) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (listing) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

// node is a step of a plan that was carried out.
type node struct {
	Relation string  `json:"Relation Name"`
	Index    string  `json:"Index Name"`
	Rows     float64 `json:"Actual Rows"`
	Loops    float64 `json:"Actual Loops"`
	Filtered float64 `json:"Rows Removed by Filter"`
	Plans    []node
}

// read is how many rows and entries of indexes were looked at.
func (n node) read() (rows float64) {
	if n.Relation != "" || n.Index != "" {
		rows = (n.Rows + n.Filtered) * n.Loops
	}
	for _, below := range n.Plans {
		rows += below.read()
	}
	return rows
}

// listed is a fixture whose statements are known.
func listed(t *testing.T) (fixture, *pgxpool.Pool) {
	t.Helper()
	url := dbtest.Fresh(t)
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: url, Tracer: listing{}, MaxConns: 8})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return fixture{store: dbtest.Store(t, pool, &dbtest.Outbox{}), url: url}, pool
}

// A query that runs every second, or on every page view, must cost only what it returns. It must not read the history
// or the whole backlog.
func TestE2EPeriodicQueriesDoNotScanTheBacklog(t *testing.T) {
	t.Parallel()
	f, pool := listed(t)
	f.queue(t, note("first", "C1", 1))
	open := f.submit(t, plan(stage(1)))
	fill(t, superuser(t, f.url), open.ID)
	pool.Reset() // a look may have to open its connection

	for what, look := range map[string]func(ctx context.Context) error{
		"messages to send":                  func(ctx context.Context) error { _, err := f.store.DuePosts(ctx, 2, 10); return err },
		"messages that nobody goes on with": func(ctx context.Context) error { _, err := f.store.AbandonedPosts(ctx); return err },
		"calls in line whose time is over":  func(ctx context.Context) error { _, err := f.store.TakeOverdue(ctx, 10); return err },
		"cards to bring up to date":         func(ctx context.Context) error { _, err := f.store.DuePlaces(ctx, 10); return err },
		"lines":                             func(ctx context.Context) error { _, _, err := f.store.Lines(ctx); return err },
		"tickets that wait for a person": func(ctx context.Context) error {
			_, err := f.store.OpenFor(ctx, []string{"ana"}, []string{"S0"}, approvals.Ticket{}, 10)
			return err
		},
		"tickets that a person asked about": func(ctx context.Context) error {
			_, err := f.store.OpenAskedUnder(ctx, []string{"ana"}, 10)
			return err
		},
		"open tickets, to look at them again":  func(ctx context.Context) error { _, _, err := f.store.Open(ctx, "", 10); return err },
		"cards that somebody may have deleted": func(ctx context.Context) error { return f.store.DoubtCards(ctx, 0, 10) },
		"cards of a channel that is open again": func(ctx context.Context) error {
			_, err := f.store.ReopenConversation(ctx, "C1", []string{"is_archived"})
			return err
		},
		"callbacks that were given up": func(ctx context.Context) error {
			_, err := f.store.Deliveries(ctx, callbacks.DeliveryFilter{State: approvals.CallbackExhausted, Limit: 10})
			return err
		},
	} {
		var list []pgx.QueuedQuery
		require.NoError(t, look(context.WithValue(t.Context(), made{}, &list)), what)
		require.NotEmpty(t, list, what)
		for _, q := range list {
			require.Less(t, rowsRead(t, pool, q), 1500.0, "%s: %s", what, q.SQL)
		}
	}
}

// Postgres keeps plans that it made while nothing was pending, when the index of pending rows was the quickest way to
// any row.
func TestE2EQueryPlansFromBeforeABacklogDoNotScanIt(t *testing.T) {
	t.Parallel()
	for name, history := range map[string]int{"a new database": 0, "an old one": 10_000} {
		t.Run(name, func(t *testing.T) { t.Parallel(); planBeforeABacklog(t, history) })
	}
}

func planBeforeABacklog(t *testing.T, history int) {
	t.Helper()
	f, _ := listed(t)
	open, owner := f.submit(t, plan(stage(1))), superuser(t, f.url)
	fill(t, owner, open.ID)
	exec(t, owner, `CREATE TEMP TABLE later_cards AS TABLE cards`)
	exec(t, owner, plannedOnce)
	list := statementsOfTelling(t, f, open)
	exec(t, owner, `TRUNCATE cards CASCADE`)
	exec(t, owner, `INSERT INTO slack_outbox (id, name, kind, destination, priority, state, done_at, reason)
		SELECT gen_random_uuid(), n, 'notice', 'C1', 2, 'dropped', now(), 'long ago' FROM generate_series(1, $1::int) n`, history)
	exec(t, owner, `VACUUM ANALYZE`)
	for _, q := range list {
		readAsPlanned(t, owner, q, returned) // which has it planned
	}
	exec(t, owner, `UPDATE deliveries SET state = 'pending', next_attempt_at = now()`)
	exec(t, owner, `INSERT INTO cards TABLE later_cards`)
	exec(t, owner, `INSERT INTO slack_outbox (id, name, ticket_id, handle, kind, destination, priority)
		SELECT gen_random_uuid(), handle, ticket_id, handle, 'card', 'C1', 8 FROM cards`)
	for _, q := range list {
		assert.Less(t, readAsPlanned(t, owner, q, returned), 1500, q.SQL)
	}
}

// plannedOnce has a connection plan as those of shared transactions do.
const plannedOnce = `SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off; SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_material = off`

// What Postgres counts: entries of indexes, dead ones too, and live rows that they led to.
const returned, fetched = "returned", "fetched"

// readAsPlanned says how much a statement looks at by the plan that a connection has for it, and undoes it.
func readAsPlanned(t *testing.T, owner *pgx.Conn, q pgx.QueuedQuery, counted string) (rows int) {
	t.Helper()
	sofar := `SELECT sum(pg_stat_get_xact_tuples_` + counted + `(oid))::int FROM pg_class WHERE relnamespace = 'public'::regnamespace`
	var before int
	exec(t, owner, `BEGIN`)
	defer exec(t, owner, `ROLLBACK`)
	require.NoError(t, owner.QueryRow(t.Context(), sofar).Scan(&before))
	exec(t, owner, q.SQL, q.Arguments...)
	require.NoError(t, owner.QueryRow(t.Context(), sofar).Scan(&rows))
	return rows - before
}

// While there are few callbacks, the index of all that an endpoint ever had looks as good as any.
func TestE2EQueryPlansForFewCallbacksDoNotScanLaterOnes(t *testing.T) {
	t.Parallel()
	f, _ := listed(t)
	owner := superuser(t, f.url)
	first := f.owed(t)
	exec(t, owner, `VACUUM ANALYZE`)
	_, err := f.record(t, f.claimDelivery(t, first, "worker", terms(8, health.Rate{})), true)
	require.NoError(t, err)
	var list []pgx.QueuedQuery
	ctx := context.WithValue(t.Context(), made{}, &list)
	c, err := f.store.ClaimDelivery(ctx, f.owed(t), "worker", terms(8, health.Rate{}))
	require.NoError(t, err)
	_, err = recordOn(ctx, f.store, c, true)
	require.NoError(t, err)
	list = slices.DeleteFunc(list, func(q pgx.QueuedQuery) bool { return !strings.HasPrefix(q.SQL, "SELECT") || len(q.Arguments) == 0 })
	require.NotEmpty(t, list)
	exec(t, owner, plannedOnce+`; SET enable_bitmapscan = off; SET session_replication_role = replica`)
	for round, more := range []int{0, 100, 400, 5000} {
		exec(t, owner, `INSERT INTO deliveries (ticket_id, seq, message_id, event_type, url, payload, state, attempts, created_at, next_attempt_at, endpoint_id)
			SELECT 'tkt_' || id, 1, 'msg_' || id, 'ticket.denied', '', '', 'pending', 1, now(), now(), $1
			FROM generate_series(1, $2::int) n, lpad((10 * n + $3)::text, 26, '0') id`, c.EndpointID, more, round)
		exec(t, owner, `UPDATE deliveries SET claimed_by = 'worker', claimed_until = now() WHERE state = 'pending'`)
		exec(t, owner, `UPDATE deliveries SET claimed_by = NULL, claimed_until = NULL, state = 'delivered', next_attempt_at = NULL WHERE state = 'pending'`)
		for _, q := range list {
			assert.Less(t, readAsPlanned(t, owner, q, fetched), 50, "by a plan from before %d more: %s", more, q.SQL)
		}
		exec(t, owner, `DISCARD PLANS`)
		for _, q := range list {
			assert.Less(t, readAsPlanned(t, owner, q, fetched), 50, "by a new plan after %d more: %s", more, q.SQL)
		}
	}
}

func TestE2ETheCallbacksOfAQuietEndpointAreListedWithoutReadingThoseOfOthers(t *testing.T) {
	t.Parallel()
	f, pool := listed(t)
	fill(t, superuser(t, f.url), f.submit(t, plan(stage(1))).ID)
	quiet := f.claimDelivery(t, f.owed(t), "worker", terms(8, health.Rate{})).EndpointID

	var list []pgx.QueuedQuery
	got, err := f.store.Deliveries(context.WithValue(t.Context(), made{}, &list), callbacks.DeliveryFilter{EndpointID: quiet, Limit: 50})
	require.NoError(t, err)
	require.Len(t, got, 1)
	require.Less(t, rowsRead(t, pool, list[0]), 50.0)
}

// statementsOfTelling are those by which a ticket gets its card and its callback.
func statementsOfTelling(t *testing.T, f fixture, x approvals.Ticket) (list []pgx.QueuedQuery) {
	t.Helper()
	ctx := context.WithValue(t.Context(), made{}, &list)
	card, err := f.store.PrepareCard(ctx, newCard(x, 0, "C1"))
	require.NoError(t, err)
	post := slackstate.Post{ID: uuid.New(), Name: "card", TicketID: x.ID, Kind: slackstate.PostCard, Handle: card.Handle, Destination: "C1", Priority: 2}
	require.NoError(t, f.store.QueueWork(ctx, slackstate.Work{TicketID: x.ID, Version: 1, Posts: []slackstate.Post{post}, Over: []uuid.UUID{post.ID}}))
	_, _, err = f.store.Messages(ctx, []string{x.ID})
	require.NoError(t, err)
	_, err = f.store.DuePosts(ctx, 2, 10)
	require.NoError(t, err)
	_, err = f.store.DuePlaces(ctx, 10)
	require.NoError(t, err)
	_, _, err = f.store.ClaimPost(ctx, post, time.Minute)
	require.NoError(t, err)
	require.NoError(t, f.store.ReturnPost(ctx, post, slackstate.PostQueued, 0, ""))
	require.NoError(t, f.store.AbsentPost(ctx, post, 0))
	require.NoError(t, f.store.GiveUpPost(ctx, post, slackstate.PostDead, ""))
	require.NoError(t, f.store.SentPost(ctx, post, slackstate.Shown{Channel: "C1", TS: "1.1"}, nil))
	_, err = f.store.ClaimDelivery(ctx, callbacks.Wanted{TicketID: x.ID, Seq: 1}, "worker", func(callbacks.Delivery) callbacks.Terms { return callbacks.Terms{} })
	require.NoError(t, err)
	return slices.DeleteFunc(list, func(q pgx.QueuedQuery) bool { return len(q.Arguments) == 0 }) // begin and commit
}

// Starting another process takes Postgres longer than any of our statements does, and it decides by guesses.
func TestE2ENoStatementUsesParallelWorkers(t *testing.T) {
	t.Parallel()
	f, pool := listed(t)
	fill(t, superuser(t, f.url), f.submit(t, plan(stage(1))).ID)
	var planned string
	b := &pgx.Batch{}
	for _, cheap := range []string{"parallel_setup_cost", "parallel_tuple_cost", "min_parallel_table_scan_size", "min_parallel_index_scan_size"} {
		b.Queue(`SELECT set_config($1, '0', true)`, cheap)
	}
	b.Queue(`EXPLAIN (FORMAT JSON) SELECT count(*) FROM cards c JOIN calls USING (ticket_id) WHERE c.handle > ''`).QueryRow(func(row pgx.Row) error { return row.Scan(&planned) })
	require.NoError(t, pool.SendBatch(t.Context(), b).Close())
	require.NotContains(t, planned, "Gather")
}

func TestE2EAnExportOfOneTicketReadsNoOthers(t *testing.T) {
	t.Parallel()
	f, pool := listed(t)
	open := f.submit(t, plan(stage(1)))
	fill(t, superuser(t, f.url), open.ID)

	var list []pgx.QueuedQuery
	_, err := reports.Export(context.WithValue(t.Context(), made{}, &list), pool, nil, reports.Selection{Ticket: open.ID}, audit.NewBundleWriter(io.Discard, time.Unix(0, 0)), nil)
	require.NoError(t, err)
	read := 0
	for _, q := range list {
		if _, sql, cursor := strings.Cut(q.SQL, " CURSOR FOR "); cursor {
			require.Less(t, rowsRead(t, pool, pgx.QueuedQuery{SQL: sql, Arguments: q.Arguments}), 1500.0, sql)
			read++
		}
	}
	require.NotZero(t, read)
}

// fill copies an open ticket, ends half of the copies, and adds a backlog of Slack messages, queued calls and
// callbacks.
func fill(t *testing.T, conn *pgx.Conn, id string) {
	t.Helper()
	exec(t, conn, `SET session_replication_role = replica`)
	for _, copies := range []string{
		`INSERT INTO tickets SELECT c.* FROM tickets t, generate_series(1, 10000) n, jsonb_populate_record(t, jsonb_build_object('id', 'tkt_' || lpad(n::text, 26, '0'))
			|| CASE WHEN n <= 5000 THEN jsonb_build_object('state', 'denied', 'finished_at', now(), 'wake_at', NULL) ELSE '{}' END) c WHERE t.id = $1`,
		`INSERT INTO calls SELECT c.* FROM calls t, generate_series(1, 10000) n, jsonb_populate_record(t, jsonb_build_object('ticket_id', 'tkt_' || lpad(n::text, 26, '0'))) c
			WHERE t.ticket_id = $1`,
		`INSERT INTO deliveries (ticket_id, seq, message_id, event_type, url, payload, state, attempts, created_at)
			SELECT id, 1, replace(id, 'tkt', 'msg'), 'ticket.denied', '', '', 'delivered', 1, now() FROM tickets WHERE id <> $1`,
		`INSERT INTO slack_outbox (id, name, kind, destination, priority) SELECT gen_random_uuid(), id, 'notice', 'C1', 2 FROM tickets WHERE id <> $1`,
		`INSERT INTO cards (handle, ticket_id, stage, kind, channel, slack_user, digest, posted_to, ts)
			SELECT 'h_' || md5(id), id, 0, 'card', 'C1', '', repeat('a', 64), 'C1', id FROM tickets WHERE id <> $1`,
		`INSERT INTO lane_waiting SELECT id, 'upstream/billing', caller, now(), now() + interval '1 day' FROM tickets WHERE id <> $1`,
		`INSERT INTO audit_events SELECT c.* FROM audit_events e, tickets t, jsonb_populate_record(e, jsonb_build_object('ticket_id', t.id)) c WHERE e.ticket_id = $1 AND t.id <> $1`,
	} {
		exec(t, conn, copies, id)
	}
	exec(t, conn, `ANALYZE`)
}

// rowsRead carries a statement out once more and says how much it looks at.
func rowsRead(t *testing.T, pool *pgxpool.Pool, q pgx.QueuedQuery) float64 {
	t.Helper()
	var done []struct{ Plan node }
	require.NoError(t, pool.QueryRow(t.Context(), `EXPLAIN (ANALYZE, FORMAT JSON) `+q.SQL, q.Arguments...).Scan(&done), q.SQL)
	return done[0].Plan.read()
}

func TestHistoryOfABusyPathKeepsItsDenialAndReadsFewRows(t *testing.T) {
	t.Parallel()
	f, pool := listed(t)
	denied := f.submit(t, plan(stage(1)))
	_, err := f.store.Advance(t.Context(), tickets.Ref{ID: denied.ID}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Decide(person("ana"), approvals.Decision{Person: "ana", Verdict: approvals.Deny, Comment: "no", Digest: x.Digest}, directory, now)
	})
	require.NoError(t, err)
	var later sync.WaitGroup
	for range 210 {
		r := request(t, plan(stage(1)))
		later.Go(func() {
			_, err := f.store.Submit(t.Context(), r)
			assert.NoError(t, err)
		})
	}
	later.Wait()
	owner := superuser(t, f.url)
	exec(t, owner, `SET session_replication_role = replica`)
	exec(t, owner, `INSERT INTO calls SELECT clone.* FROM calls c, generate_series(1, 5000) n,
		jsonb_populate_record(c, jsonb_build_object('ticket_id', 'tkt_' || lpad(n::text, 26, '0'))) clone WHERE c.ticket_id = $1`, denied.ID)

	var list []pgx.QueuedQuery
	h, err := f.store.CallHistory(context.WithValue(t.Context(), made{}, &list), f.submit(t, plan(stage(1))), "")
	require.NoError(t, err)
	require.Len(t, h.Waiting, 200)
	require.Len(t, h.Denied, 1)
	require.Equal(t, denied.ID, h.Denied[0].ID)
	require.Equal(t, []string{"ana"}, h.Denied[0].DeniedBy)

	var read int
	require.NoError(t, pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
		const sofar = `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'calls'`
		var before int
		require.NoError(t, tx.QueryRow(t.Context(), sofar).Scan(&before))
		for _, q := range list {
			_, err := tx.Exec(t.Context(), q.SQL, q.Arguments...)
			require.NoError(t, err)
		}
		return tx.QueryRow(t.Context(), `SELECT (`+sofar+`) - $1`, before).Scan(&read)
	}))
	require.Less(t, read, 3000, "the latest 2,000 calls, and a few hundred that wait")
}

// Postgres gives a statement a generic plan from its sixth run on one connection.
func TestE2EPeriodicStatementsReadNoHistoryUnderAGenericPlan(t *testing.T) {
	t.Parallel()
	f, _ := listed(t)
	owner := superuser(t, f.url)
	fill(t, owner, f.submit(t, plan(stage(1))).ID)
	exec(t, owner, `UPDATE tickets SET state = 'denied', wake_at = NULL, finished_at = now() - interval '30 days' WHERE id < 'tkt_' || lpad('9900', 26, '0')`)
	exec(t, owner, `UPDATE slack_outbox SET state = 'dropped', done_at = now() - interval '30 days', reason = 'long ago'`)
	exec(t, owner, `DELETE FROM lane_waiting`)
	exec(t, owner, `INSERT INTO idempotency_keys SELECT caller, 'tickets', id, sha256(''), id, now() FROM tickets WHERE finished_at IS NULL`)
	exec(t, owner, `INSERT INTO ticket_joins SELECT id, sha256(id::bytea), false, sha256('') FROM tickets WHERE finished_at IS NULL`)
	exec(t, owner, `INSERT INTO run_calls SELECT id, id, true FROM tickets WHERE finished_at IS NOT NULL`)
	exec(t, owner, `VACUUM ANALYZE`)

	var list, shared []pgx.QueuedQuery
	ctx := context.WithValue(t.Context(), made{}, &list)
	_, vitalsErr := f.store.Vitals(ctx)
	_, postsErr := f.store.AbandonedPosts(ctx)
	_, grantsErr := f.store.Grants(ctx, "")
	require.NoError(t, errors.Join(vitalsErr, postsErr, grantsErr, f.store.Forget(ctx, time.Hour, retention.KeysKept), f.store.ForgetWaiting(ctx)))
	_, err := f.store.PendingWork(context.WithValue(t.Context(), made{}, &shared), 0)
	require.NoError(t, err)
	require.NotEmpty(t, list)
	require.NotEmpty(t, shared)
	exec(t, owner, `SET plan_cache_mode = force_generic_plan`)
	for _, q := range list {
		assert.Less(t, readAsPlanned(t, owner, q, returned), 1500, q.SQL)
	}
	exec(t, owner, plannedOnce)
	for _, q := range shared {
		assert.Less(t, readAsPlanned(t, owner, q, returned), 1500, q.SQL)
	}
}
