package db_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/tickets"
)

func corrects(tookEffect bool) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Correct(person("dora"), tookEffect, "by the statement", now)
	}
}

func withCallback(find tickets.Decide) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		tr, err := find(x, now)
		return tr.WithFindingCallback(x, person("dora"), now), err
	}
}

func TestEffectsViewHasTheNewestFindingAndIsVerified(t *testing.T) {
	t.Parallel()
	f := setup(t)
	after := func(id string, changes ...tickets.Decide) string {
		f.advance(t, id, changes...)
		return id
	}
	lost := func() string {
		return prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution", "Abandon"}})
	}
	resolves := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Resolve(person("chen"), false, "not in the ledger", now)
	}
	answersLate := func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		result := &approvals.Result{ResultSummary: approvals.ResultSummary{Status: 502, Size: 2, Digest: "d", ExecutedAt: now}, Body: []byte("{}")}
		return x.FinishExecution(x.Epoch, "w1", approvals.Outcome{Kind: approvals.Answered, Result: result}, now)
	}
	paid, bounced := f.refund(t, "bo", "1", 200), after(f.refund(t, "bo", "1", 200), corrects(false))
	rows := [][2]string{
		{prepare(t, f.store, verb{}), `(,,)`},
		{prepare(t, f.store, verb{after: []string{"Cancel"}}), `(no,,)`},
		{prepare(t, f.store, verb{after: []string{"AfterRestore"}}), `(unknown,,)`},
		{paid, `(yes,,)`},
		{bounced, `(no,failed,dora)`},
		{after(f.refund(t, "bo", "1", 402), withCallback(corrects(true))), `(yes,succeeded,dora)`},
		{after(f.refund(t, "bo", "1", 502), withCallback(finds(true)), corrects(false)), `(no,failed,dora)`},
		{lost(), `(unknown,,)`},
		{after(lost(), resolves, corrects(false)), `(no,failed,chen)`},
		{after(lost(), resolves, corrects(true)), `(yes,succeeded,dora)`},
		{after(lost(), answersLate), `(unknown,,)`},
		{after(lost(), answersLate, finds(true)), `(yes,succeeded,chen)`},
	}
	root := superuser(t, f.url)
	require.Equal(t, []string{"2"}, queryTexts(t, root, `SELECT count(*)::text FROM deliveries WHERE event_type = 'ticket.checked'`))
	entered(t, root)
	for _, s := range []reports.Selection{{}, {Ticket: bounced}} {
		require.Empty(t, verify(t, exported(t, f, s)).Findings)
	}

	auditor := asRole(t, f.url, "countersign_auditor")
	exec(t, root, `INSERT INTO auditor_limits VALUES ('countersign_auditor', 'ci')`)
	require.Empty(t, queryTexts(t, auditor, `SELECT ticket FROM audit.effects`))
	exec(t, root, `UPDATE auditor_limits SET caller = 'payroll-bot'`) // it reads no service events, but needs the findings
	for _, row := range rows {
		require.Equal(t, row[1:], queryTexts(t, auditor, `SELECT (took_effect, finding, found_by)::text FROM audit.effects WHERE ticket = $1`, row[0]))
	}
	exec(t, root, `DELETE FROM auditor_limits`)

	// The view hides one finding, and makes up another.
	exec(t, root, `CREATE OR REPLACE VIEW findings AS SELECT replace(stream, '`+bounced+`', '`+paid+`') AS stream, seq, data->>'outcome' AS outcome,
		data->>'reason' AS reason, at, actor_kind, actor_name, actor_via, actor_ref FROM service_events WHERE type LIKE 'call.%'`)
	var reported []string
	for _, finding := range verify(t, exported(t, f, reports.Selection{})).Findings {
		view, _, _ := strings.Cut(finding.Detail, ":")
		reported = append(reported, view+finding.Stream)
	}
	require.Subset(t, reported, []string{"audit.effects" + paid, "audit.effects" + bounced, "audit.records" + paid, "audit.records" + bounced})
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(reported))), 4)
}

func TestConcurrentRepeatsOfACorrectionRecordItOnce(t *testing.T) {
	t.Parallel()
	f := setup(t)
	elsewhere := dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{})
	id := f.refund(t, "ana", "1", 200)
	for round := range 10 {
		stores, errs := []*db.Store{f.store, elsewhere, f.store, elsewhere}, make(chan error)
		for _, s := range stores {
			go func() {
				_, err := s.Advance(t.Context(), tickets.Ref{ID: id}, corrects(round%2 == 1))
				errs <- err
			}()
		}
		for range stores {
			require.NoError(t, <-errs)
		}
		for _, s := range stores {
			got, err := s.Ticket(t.Context(), tickets.Ref{ID: id})
			require.NoError(t, err)
			require.Equal(t, round, got.Finding.Earlier)
		}
	}
	for _, unsent := range []verb{{}, {after: []string{"Cancel"}}} {
		f.turned(t, prepare(t, f.store, unsent), approvals.CodeConflict, corrects(true))
	}
}

func TestRepeatOfAFindingAddsOnlyAMissingCallback(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.refund(t, "ana", "1", 200)
	for _, tookEffect := range []bool{false, true} {
		f.advance(t, id, corrects(tookEffect), withCallback(corrects(tookEffect)), withCallback(corrects(tookEffect)))
		_, err := dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{}).Advance(t.Context(), tickets.Ref{ID: id}, withCallback(corrects(tookEffect)))
		require.NoError(t, err)
	}
	require.Equal(t, []string{"(2,2)"}, queryTexts(t, superuser(t, f.url),
		`SELECT (count(*), (SELECT count(*) FROM findings))::text FROM deliveries WHERE event_type = 'ticket.checked'`))
}
