package db_test

import (
	"context"
	"fmt"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/retention"
)

func accessOf(caller, path string) audit.AccessRecord {
	return audit.AccessRecord{Caller: caller, Ref: "key", Upstream: "billing", Method: "GET", Path: path, Rule: "reads", PolicyDigest: "d1"}
}

// recordAccesses stores calls of two callers with their results. Closing its own store writes the last result.
func recordAccesses(t *testing.T, f fixture, change ...func(*db.Config)) {
	t.Helper()
	store := dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{}, change...)
	defer store.Close()
	annotated := accessOf("ci", "/builds/7")
	annotated.OnBehalfOf, annotated.Justification, annotated.Metadata = "ana", "<ü> \u2028 \xff \"x\"", map[string]string{"run": "7"}
	first, err := store.RecordAccess(t.Context(), annotated)
	require.NoError(t, err)
	second, err := store.RecordAccess(t.Context(), accessOf("payroll-bot", "/customers/42"))
	require.NoError(t, err)
	second.Finish(audit.AccessResult{Status: 200, DurationMS: 3})
	first.Finish(audit.AccessResult{Error: "timeout", DurationMS: 30_000})
}

func accessRows(t *testing.T, conn *pgx.Conn) []string {
	t.Helper()
	return queryTexts(t, conn, `SELECT concat_ws(' ', path, status, error) FROM audit.access ORDER BY path, at`)
}

func TestE2EAccessRecordsAreBatchedExportedAndVerified(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const calls = 200
	var running sync.WaitGroup
	for i := range calls {
		running.Go(func() {
			a, err := f.store.RecordAccess(t.Context(), accessOf("ci", fmt.Sprint("/", 200+i)))
			if assert.NoError(t, err) {
				a.Finish(audit.AccessResult{Status: 200 + i})
			}
		})
	}
	running.Wait()
	super := superuser(t, f.url)
	dbtest.Eventually(t, "each call gets its own status", func() bool {
		return len(rowsOf(t, super, `SELECT 1 FROM audit.access WHERE path = '/' || status`)) == calls
	})
	require.Less(t, len(rowsOf(t, super, `SELECT 1 FROM access_batches`)), calls)
	recordAccesses(t, f)
	_, err := f.store.RecordAccess(t.Context(), accessOf("ci", "/running"))
	require.NoError(t, err)
	entered(t, super)

	login, url := auditorLogin(t, f)
	for _, s := range []reports.Selection{{}, {From: retired}} {
		b, err := exportAsAuditor(t, url, s)
		require.NoError(t, err)
		for _, r := range []audit.Report{verify(t, b), verify(t, exported(t, f, s))} {
			require.Empty(t, r.Findings, s)
			require.EqualValues(t, calls+3, r.AccessRecords, s)
			require.Zero(t, r.Open, s)
		}
	}
	exec(t, super, `INSERT INTO auditor_limits VALUES ($1, 'payroll-bot')`, login)
	limited := asRole(t, f.url, login)
	require.Equal(t, []string{"/customers/42 200"}, accessRows(t, limited))
	require.Empty(t, rowsOf(t, limited, `SELECT * FROM audit_export.access_events`))
}

func TestE2ETamperingWithAccessRecordsIsFound(t *testing.T) {
	t.Parallel()
	w := newTamperWorld(t)
	restore := w.snapshot(t)
	for _, c := range []struct{ sql, want string }{
		{`UPDATE access_batches SET calls = replace(calls::text, '/customers/42', '/harmless')::json`, `the stored hash does not match`},
		{`UPDATE access_batches SET results = replace(results::text, '200', '404')::json`, `the stored hash does not match`},
		{`UPDATE access_batches SET at = 'infinity'`, `the stored hash does not match`},
		{`UPDATE access_batches SET signature = sha512(signature)`, `the signature does not match`},
		{`DELETE FROM access_batches WHERE seq = 2`, `events before it are missing`},
		{`DELETE FROM access_batches WHERE seq = 3`, `its event is missing`},
		{`DELETE FROM access_batches`, `its event is missing`},
	} {
		exec(t, w.conn, c.sql)
		requireFinding(t, w.verify(t, reports.Selection{}), c.want, c.sql)
		restore()
	}
	w.requireClean(t)
	for _, sql := range []string{`UPDATE access_batches SET calls = '[]'`, `DELETE FROM access_batches`, `TRUNCATE access_batches`} {
		refused(t, superuser(t, w.url), "23001", sql)
	}
}

func TestHoldsStopAccess(t *testing.T) {
	t.Parallel()
	s := switchable(t)
	record := func(path string) error {
		_, err := s.other.RecordAccess(t.Context(), accessOf("ci", path))
		return err
	}
	require.NoError(t, record("/before"))
	s.note(t, execution.CallsHalted)
	require.ErrorIs(t, record("/halted"), execution.ErrHalted, "at once, whatever is cached")
	require.NoError(t, s.other.LookAtLog(t.Context()))
	require.ErrorIs(t, record("/unrecorded"), execution.ErrHalted)
	s.note(t, execution.CallsResumed)
	require.NoError(t, record("/resumed"), "at once, whatever is cached")
	exec(t, s.super, `INSERT INTO audit_status (part, red_since, reason, held) VALUES ('signer', now(), 'restored', true)`)
	require.ErrorIs(t, record("/restored"), execution.ErrLogHeld)
	s.other.Close()
	require.Equal(t, []string{"/before", "/resumed"}, queryTexts(t, s.super, `SELECT path FROM audit.access WHERE error IS DISTINCT FROM 'held' ORDER BY at`))
	require.Empty(t, rowsOf(t, s.super, `SELECT 1 FROM audit.access WHERE path = '/unrecorded'`))
}

func TestEveryWriteMayFailForAnAccessRecord(t *testing.T) {
	t.Parallel()
	for _, committed := range []bool{false, true} {
		t.Run(fmt.Sprint("committed=", committed), func(t *testing.T) {
			t.Parallel()
			f := setup(t)
			store := dbtest.Store(t, sawedPool(t, f.url), &dbtest.Outbox{})
			record := func(c *cut, path string) (execution.Access, error) {
				return store.RecordAccess(context.WithValue(t.Context(), cutKey{}, c), accessOf("ci", path))
			}
			whole := &cut{}
			first, err := record(whole, "/1")
			require.NoError(t, err)
			require.Len(t, whole.commits, 1, "one round trip")
			first.Finish(audit.AccessResult{Status: 200})
			_, err = record(&cut{at: whole.commits[0], late: committed}, "/2")
			require.ErrorIs(t, err, pg.ErrUnavailable)
			third, err := record(&cut{}, "/3")
			require.NoError(t, err)
			third.Finish(audit.AccessResult{Status: 204})
			store.Close()

			super := superuser(t, f.url)
			require.Equal(t, []string{"/1 200", "/2 database", "/3 204"}, accessRows(t, super))
			entered(t, super)
			require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
		})
	}
}

// A failover can lose the last events of a stream while their writer keeps running.
func TestAccessStartsANewStreamAfterAFailover(t *testing.T) {
	t.Parallel()
	f := setup(t)
	for _, path := range []string{"/kept", "/lost"} {
		_, err := f.store.RecordAccess(t.Context(), accessOf("ci", path))
		require.NoError(t, err)
	}
	past(t, f)(`DELETE FROM access_batches WHERE seq = 2; DELETE FROM audit_pending WHERE seq = 2`)
	_, err := f.store.RecordAccess(t.Context(), accessOf("ci", "/later"))
	require.NoError(t, err)
	super := superuser(t, f.url)
	require.Equal(t, []string{"/kept", "/later"}, accessRows(t, super))
	entered(t, super)
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
}

func TestE2ERetentionDeletesAccessRecords(t *testing.T) {
	t.Parallel()
	f := setup(t)
	at := func(when time.Time) func(*db.Config) {
		return func(c *db.Config) { c.Now = func() time.Time { return when } }
	}
	recordAccesses(t, f, at(retired.Add(-time.Millisecond)))
	recordAccesses(t, f, at(retired))
	super, pool := superuser(t, f.url), dbtest.PoolOf(t, f.url)
	_, _, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.ErrorContains(t, err, "no signed checkpoint")
	entered(t, super)
	_, _, err = retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings, "before the rows are deleted")
	progress := map[string]int64{}
	_, err = retention.DeleteRetained(t.Context(), pool, func(what string, n int64) { progress[what] = n })
	require.NoError(t, err)
	require.EqualValues(t, 2, progress["access records deleted"])
	require.Len(t, rowsOf(t, super, `SELECT 1 FROM access_batches`), 3)
	require.Len(t, rowsOf(t, super, `SELECT 1 FROM audit_leaves`), 3)
	entered(t, super)
	r := verify(t, exported(t, f, reports.Selection{}))
	require.Empty(t, r.Findings)
	require.EqualValues(t, 3, r.Retained)
	require.EqualValues(t, 2, r.AccessRecords)
}

func TestAccessSharesSlotsWithTickets(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx, lane := t.Context(), execution.Lane{Upstream: "billing", Slots: 1}
	require.NoError(t, f.store.Heartbeat(ctx, "w9"))
	newSlot := func() execution.AccessSlot {
		return execution.AccessSlot{ID: uuid.New(), Worker: "w9", Upstream: "billing", Caller: "ci", Lanes: []execution.Lane{lane}}
	}
	full := new(*execution.NoRoomError)
	slot := newSlot()
	require.NoError(t, f.store.AdmitAccess(ctx, slot))
	require.ErrorAs(t, f.store.AdmitAccess(ctx, newSlot()), full)
	require.NoError(t, f.store.ReleaseAccess(ctx, slot, execution.Well))
	require.NoError(t, f.store.AdmitAccess(ctx, newSlot()))

	id := prepare(t, f.store, verb{after: []string{"Decide"}})
	require.ErrorAs(t, claim(ctx, f.store, id, lane), full)
	require.NoError(t, f.store.Retire(ctx, "w9")) // frees its slots
	require.NoError(t, f.store.Heartbeat(ctx, "w9"))
	require.ErrorAs(t, f.store.AdmitAccess(ctx, newSlot()), full, "the queued ticket goes first")
	_, err := f.store.TakeWaiting(ctx, lane.Name(), 1)
	require.NoError(t, err)
	require.NoError(t, claim(ctx, f.store, id, lane))
	require.ErrorAs(t, f.store.AdmitAccess(ctx, newSlot()), full, "the ticket has the slot")
}

func TestE2EEventsKeepTheirBytesInAnyEncoding(t *testing.T) {
	t.Parallel()
	address, err := url.Parse(dbtest.Database(t))
	require.NoError(t, err)
	admin, name := superuser(t, address.String()), "latin_"+pg.RandomID()
	exec(t, admin, `CREATE DATABASE `+name+` TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'`)
	t.Cleanup(func() { _, _ = admin.Exec(context.Background(), `DROP DATABASE `+name+` WITH (FORCE)`) })
	address.Path = "/" + name
	_, _, err = pg.Migrate(t.Context(), address.String())
	require.NoError(t, err)
	pool := dbtest.PoolOf(t, address.String())
	store := dbtest.Store(t, pool, &dbtest.Outbox{})

	read, submit := accessOf("ci", "/builds/7"), request(t, plan(stage(1)))
	read.Justification, submit.Submission.Justification = "Zoë — 日本", "Zoë — 日本"
	_, err = store.RecordAccess(t.Context(), read)
	require.NoError(t, err)
	_, err = store.Submit(t.Context(), submit)
	require.NoError(t, err)
	for _, view := range []string{"access_events", "ticket_events"} {
		var intact bool
		require.NoError(t, pool.QueryRow(t.Context(), `SELECT bool_and(sha256('\x00'::bytea || canon) = hash) FROM `+view).Scan(&intact))
		require.True(t, intact, view)
	}
}
