package db_test

import (
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/keys"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/internal/call/unique"
	"countersign/internal/envelope"
)

// forInvoices gives each plan of a submit unique values, which are kept for a day.
func forInvoices(r tickets.SubmitRequest, invoices ...string) tickets.SubmitRequest {
	for _, invoice := range invoices {
		values := []string{invoice}
		r.Plan.Unique = append(r.Plan.Unique, approvals.Unique{Kind: "payout", For: 24 * time.Hour, Hash: unique.Hash("payout", values), Spellings: unique.Spellings("payout", values)})
	}
	for i := range r.Candidates {
		r.Candidates[i].Unique = r.Plan.Unique
	}
	r.Submission.Callback = nil
	return r
}

func payout(t *testing.T, invoices ...string) tickets.SubmitRequest {
	t.Helper()
	return forInvoices(request(t, plan(stage(1))), invoices...)
}

func (f fixture) requireDuplicate(t *testing.T, r tickets.SubmitRequest, first string, status unique.Status) {
	t.Helper()
	_, err := f.store.Submit(t.Context(), r)
	var duplicate *unique.DuplicateError
	require.ErrorAs(t, err, &duplicate)
	require.Equal(t, []any{first, status}, []any{duplicate.First.Ticket, duplicate.First.Status})
}

func (f fixture) number(t *testing.T, sql string) (n int) {
	t.Helper()
	require.NoError(t, dbtest.PoolOf(t, f.url).QueryRow(t.Context(), sql).Scan(&n))
	return n
}

func finding(tookEffect bool) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Correct(person("vera"), tookEffect, "by the ledger", now)
	}
}

func failWith(status int) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.FinishExecution(x.Epoch, "w1", approvals.Outcome{
			Kind: approvals.Answered, Problem: &approvals.Problem{Code: "upstream_error"}, RateLimited: status == 429,
			Result: &approvals.Result{ResultSummary: approvals.ResultSummary{Status: status, Digest: "d", ExecutedAt: now}},
		}, now)
	}
}

func TestTicketReservesItsValuesWhileItsCallMayCount(t *testing.T) {
	t.Parallel()
	f := setup(t)
	first := payout(t, "a")
	id := submitted(t, f.store, first).Ticket.ID
	first.Submission.ID = payout(t).Submission.ID
	require.True(t, submitted(t, f.store, first).Replayed)
	retry := payout(t, "a")
	for _, step := range []tickets.Decide{verbs["Decide"].do, verbs["Claim"].do, verbs["BeginExecution"].do, failWith(502)} {
		f.requireDuplicate(t, retry, id, unique.Waiting)
		f.advance(t, id, step)
	}
	requireChain(t, f.store, id)

	rewrite := past(t, f)
	rewrite(`UPDATE tickets SET finished_at = finished_at - interval '30 days'`)
	require.NoError(t, f.store.Forget(t.Context(), time.Hour, time.Hour))
	f.requireDuplicate(t, retry, id, unique.InDoubt)
	doubts, err := f.store.CallsInDoubt(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{id}, doubts)

	f.advance(t, id, finding(true))
	f.advance(t, id, verbs["Shred"].do)
	require.NoError(t, f.store.Forget(t.Context(), time.Hour, time.Hour))
	f.requireDuplicate(t, retry, id, unique.TookEffect)
	require.Equal(t, 1, f.number(t, `SELECT count(*) FROM unique_values WHERE settled`))
	require.Equal(t, 3, f.number(t, `SELECT count(*) FROM service_events WHERE type = 'request.duplicate_refused'`), "one for each status")

	rewrite(`UPDATE service_events SET at = at - interval '25 hours'`)
	require.False(t, submitted(t, f.store, retry).Replayed, "the refusals left the key unused")
}

func TestConcurrentSubmitsOpenOneTicketForEachValue(t *testing.T) {
	t.Parallel()
	f := setup(t)
	stores := []*db.Store{f.store, dbtest.Store(t, dbtest.BatchPool(t, f.url), &dbtest.Outbox{})}
	var all sync.WaitGroup
	const invoices = 24
	for i := range invoices * 6 {
		invoice, store := strconv.Itoa(i/6), stores[i%2]
		r := forInvoices(budgeted(t, "b"+strconv.Itoa(i%6), "1"), invoice, "order "+invoice)
		if i%6 < 2 { // these come first in their batch, and open no ticket
			r = budgeted(t, "a", "101")
			r.Plan = plan(stage(50))
			r = forInvoices(r, "order "+invoice, invoice)
		}
		all.Go(func() {
			_, err := store.Submit(t.Context(), r)
			if _, duplicate := errors.AsType[*unique.DuplicateError](err); !duplicate && approvals.ErrorCode(err) != approvals.CodeUnsatisfiable {
				assert.NoError(t, err)
			}
		})
	}
	all.Wait()
	for _, table := range []string{"tickets", "budget_uses", "idempotency_keys"} {
		require.Equal(t, invoices, f.number(t, `SELECT count(*) FROM `+table), table)
	}
	require.Equal(t, 2*invoices, f.number(t, `SELECT count(DISTINCT digest) FROM reservations`))
}

func TestSupersedingIgnoresOnlyTheReplacedTicket(t *testing.T) {
	t.Parallel()
	f := setup(t)
	a, b := submitted(t, f.store, payout(t, "a")).Ticket.ID, submitted(t, f.store, payout(t, "b")).Ticket.ID
	replacing := func(id, invoice string) tickets.SubmitRequest {
		r := payout(t, invoice)
		r.Submission.Supersedes = id
		return r
	}
	f.requireDuplicate(t, replacing(a, "b"), b, unique.Waiting)
	next := submitted(t, f.store, replacing(a, "a")).Ticket.ID // so the refusal has not cancelled it
	f.requireDuplicate(t, payout(t, "a"), next, unique.Waiting)
	sendCall(t, f.store, next)
	_, err := f.store.Submit(t.Context(), replacing(next, "a"))
	require.Equal(t, approvals.CodeAlreadyFinal, approvals.ErrorCode(err))
}

func TestEachSendIntentChecksUniqueValuesAgain(t *testing.T) {
	t.Parallel()
	f := setup(t)
	first := submitted(t, f.store, payout(t, "a")).Ticket.ID
	sendCall(t, f.store, first)
	begin := func(x approvals.Ticket, _ func() error, now time.Time) (approvals.Transition, error) {
		return verbs["BeginExecution"].do(x, now)
	}
	for _, retried := range []bool{false, true} {
		f.advance(t, first, finding(false))
		r := payout(t, "a")
		r.Plan.Idempotent = true
		id := submitted(t, f.store, r).Ticket.ID
		f.advance(t, id, verbs["Decide"].do)
		f.advance(t, id, verbs["Claim"].do)
		f.advance(t, first, finding(true))
		want := approvals.SendStateNotSent
		if retried {
			want = approvals.SendStateUnknown
			f.advance(t, id, verbs["BeginExecution"].do)
			_, err := f.store.RecheckIntent(t.Context(), id, begin)
			require.Equal(t, approvals.CodeDuplicate, approvals.ErrorCode(err))
			f.store.Unlearn()
		}
		x, err := f.store.Claim(t.Context(), id, func(approvals.Ticket) []execution.Lane { return nil }, begin)
		require.Equal(t, approvals.CodeDuplicate, approvals.ErrorCode(err))
		require.True(t, x.Done())
		require.Equal(t, want, x.SendState(time.Time{}))
		requireChain(t, f.store, id)
	}
}

func TestKeyOfUniqueValuesIsNeverReplaced(t *testing.T) {
	t.Parallel()
	f := setup(t)
	require.NoError(t, f.store.CheckKeys(t.Context()))
	first := payout(t, "a")
	id := submitted(t, f.store, first).Ticket.ID
	require.Zero(t, f.number(t, `SELECT count(*) FROM unique_values WHERE digest = sha256('a')`))
	rotated, err := envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	for _, keyset := range []string{rotated, withoutOldest(t, rotated)} {
		box, err := envelope.New(keyset)
		require.NoError(t, err)
		_, err = f.store.TakeKeys(t.Context(), box)
		require.NoError(t, err)
		f.requireDuplicate(t, payout(t, "a"), id, unique.Waiting)
		for step := (keys.Reencrypted{}); !step.Over; {
			step, err = f.store.Reencrypt(t.Context(), 0, 10)
			require.NoError(t, err)
		}
	}
	for _, damage := range []string{`UPDATE unique_key SET sealed = 'other'`, `DELETE FROM unique_key`} {
		past(t, f)(damage)
		_, err := f.store.Reencrypt(t.Context(), 0, 10)
		require.NoError(t, err)
		_, err = f.store.Submit(t.Context(), payout(t, "b"))
		require.ErrorIs(t, err, unique.ErrKey)
		require.True(t, submitted(t, f.store, first).Replayed)
		submitted(t, f.store, payout(t))
	}
}

func TestRetentionKeepsATicketThatReservesAValue(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.of(t, retired.AddDate(0, -1, 0), "Decide", "Claim", "BeginExecution", "FinishExecution", "DeliveryFailed", "Delivered")
	rewrite, pool := past(t, f), dbtest.PoolOf(t, f.url)
	rewrite(`INSERT INTO unique_values VALUES (sha256('a'), $1, 'payout', '1 day')`, id)
	entered(t, superuser(t, f.url))
	_, _, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.ErrorContains(t, err, id+" reserves a unique payout until")
	rewrite(`UPDATE unique_values SET kept_for = '0'`)
	_, _, err = retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	require.Zero(t, f.number(t, `SELECT count(*) FROM unique_values`))
}

func TestReservationIsFoundThroughIndexes(t *testing.T) {
	t.Parallel()
	f := setup(t)
	var requests []tickets.SubmitRequest
	for i := range 100 {
		requests = append(requests, payout(t, strconv.Itoa(i)))
	}
	together(t, []*db.Store{f.store}, requests)
	var plan string
	require.NoError(t, dbtest.PoolOf(t, f.url).QueryRow(t.Context(), `EXPLAIN (ANALYZE, FORMAT JSON)
		SELECT * FROM reservations WHERE digest = ANY (ARRAY(SELECT digest FROM unique_values WHERE ticket_id = '`+requests[50].Submission.ID+`'))`).Scan(&plan))
	require.Contains(t, plan, "unique_values_pkey")
	require.NotRegexp(t, `"(Actual Rows|Actual Loops|Rows Removed by [A-Za-z ]+)": \d\d`, plan)
}
