package db_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/retention"
	"countersign/migrations"
)

// monthOf is the first moment of the month of a time, in UTC, and of some months after it.
func monthOf(at time.Time, later int) time.Time {
	return time.Date(at.UTC().Year(), at.UTC().Month()+time.Month(later), 1, 0, 0, 0, 0, time.UTC)
}

// lies returns the table in which the events of a ticket are.
func lies(t *testing.T, conn *pgx.Conn, id string) string {
	t.Helper()
	rows := rowsOf(t, conn, `SELECT DISTINCT tableoid::regclass::text AS month FROM audit_events WHERE ticket_id = $1`, id)
	require.Len(t, rows, 1, "the events of a ticket lie together")
	return rows[0]["month"].(string) //nolint:forcetypeassert // text
}

// ofEachMonth is a statement for each table of the trail, which %s stands for.
func ofEachMonth(sql string) string {
	return `DO $$ DECLARE month regclass; BEGIN
		FOR month IN SELECT inhrelid::regclass FROM pg_inherits WHERE inhparent = 'audit_events'::regclass LOOP EXECUTE format('` + sql + `', month); END LOOP;
	END $$`
}

func TestE2EEachMonthHasItsOwnPartition(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	now := rowsOf(t, conn, `SELECT clock_timestamp() AS now`)[0]["now"].(time.Time) //nolint:forcetypeassert // a time
	for at, month := range map[time.Time]string{
		now:                                    "audit_events_" + now.UTC().Format("2006_01"),
		monthOf(now, 1):                        "audit_events_" + monthOf(now, 1).Format("2006_01"),
		monthOf(now, 2).Add(-time.Millisecond): "audit_events_" + monthOf(now, 1).Format("2006_01"),
		monthOf(now, 0).Add(-time.Millisecond): "audit_events_first",
		monthOf(now, 40):                       "audit_events_other", // a clock that is years ahead
	} {
		id := f.of(t, at, "Decide", "Claim")
		require.Equal(t, month, lies(t, conn, id), at)
		requireChain(t, f.store, id)
	}
	for _, month := range []string{"audit_events_first", "audit_events_other", "audit_events_" + now.UTC().Format("2006_01")} {
		refused(t, conn, restrictViolation, `UPDATE `+month+` SET seq = seq`)
		refused(t, conn, restrictViolation, `DELETE FROM `+month)
		refused(t, conn, restrictViolation, `TRUNCATE `+month+` CASCADE`)
		refused(t, asService(t, f.url), insufficientPrivilege, `SELECT FROM `+month)
	}
}

func TestFuturePartitionsAreCreatedOnce(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn, service := superuser(t, f.url), asService(t, f.url)
	months := func() int { return len(rowsOf(t, conn, `SELECT * FROM audit_months()`)) }
	before := months()
	require.NoError(t, f.store.PrepareMonths(t.Context()))
	require.Equal(t, before, months(), "the migration has made them")

	errs := make(chan error, 4)
	for range cap(errs) {
		go func() { errs <- prepared(t.Context(), f.url, 6) }()
	}
	for range cap(errs) {
		require.NoError(t, <-errs)
	}
	require.Equal(t, before+3, months(), "of several processes one makes them")

	// The wait for a writer is short. The next run tries again.
	tx := dbtest.Hold(t, dbtest.PoolOf(t, f.url), `LOCK TABLE decisions IN ROW EXCLUSIVE MODE`)
	refused(t, service, "55P03", `SELECT prepare_months(7)`)
	require.NoError(t, tx.Rollback(t.Context()))
	require.EqualValues(t, 1, rowsOf(t, service, `SELECT prepare_months(7) AS made`)[0]["made"])
}

// prepared makes the months to come as a process does: one that others keep waiting comes back later.
func prepared(ctx context.Context, url string, ahead int) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	var pg *pgconn.PgError
	for {
		_, err = conn.Exec(ctx, `SELECT prepare_months($1)`, ahead)
		if !errors.As(err, &pg) || pg.Code != "55P03" {
			return errors.Join(err, conn.Close(ctx))
		}
	}
}

func TestE2ERetentionDropsAWholePartition(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	now := rowsOf(t, super, `SELECT clock_timestamp() AS now`)[0]["now"].(time.Time) //nolint:forcetypeassert // a time
	delivered := []string{"Decide", "Claim", "BeginExecution", "FinishExecution", "DeliveryFailed", "Delivered"}
	old, kept := f.of(t, monthOf(now, 0).Add(-time.Hour), delivered...), f.of(t, now, delivered...)
	entered(t, super)
	pool := dbtest.PoolOf(t, f.url)
	_, due, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), monthOf(now, 0), person("vera"))
	require.NoError(t, err)
	require.True(t, due)
	shredder := asRole(t, f.url, "countersign_shredder")
	refused(t, shredder, "55000", `SELECT drop_retained_month()`)
	reader := dbtest.Hold(t, pool, `SELECT count(*) FROM audit_events`)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.ErrorContains(t, err, "another session is reading the audit trail; run this again")
	require.NoError(t, reader.Rollback(t.Context()))
	report := verify(t, exported(t, f, reports.Selection{}))
	require.True(t, report.OK(), "half done, and before the log has the event that says so: %+v", report.Findings)
	n, err := retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	require.Zero(t, n, "the tickets are gone already")
	require.Empty(t, rowsOf(t, super, `SELECT to_regclass('audit_events_first') AS gone WHERE to_regclass('audit_events_first') IS NOT NULL`))
	requireNoTraceOf(t, f, old)
	requireChain(t, f.store, kept)
	entered(t, super)
	report = verify(t, exported(t, f, reports.Selection{}))
	require.True(t, report.OK(), "%+v", report.Findings)
	require.Positive(t, report.Retained)
}

// TestE2EUpgradePartitionsExistingEventsWithoutLoss goes back to the schema before and up again, with tickets in it.
func TestE2EUpgradePartitionsExistingEventsWithoutLoss(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	done := f.of(t, retired, "Decide", "Claim", "BeginExecution", "FinishExecution")
	open := f.of(t, time.Now())                   //nolint:forbidigo // as ids are
	exec(t, super, `DELETE FROM callback_bodies`) // no earlier schema can hold them
	migrateTo(t, f.url, 90, migrations.Latest, 90)
	const all = `SELECT * FROM audit_events ORDER BY ticket_id, seq`
	before := rowsOf(t, super, all)
	migrateTo(t, f.url, 28, 90, 28)
	require.Equal(t, before, rowsOf(t, super, all), "in one table")
	migrateTo(t, f.url, 29, 28, 29)
	require.Equal(t, before, rowsOf(t, super, all), "by months")
	require.Equal(t, "audit_events_first", lies(t, super, open), "what was there stays where it is")
	migrateTo(t, f.url, migrations.Latest, 29, migrations.Latest)
	f.advance(t, open, verbs["Decide"].do)
	for _, id := range []string{done, open} {
		requireChain(t, f.store, id)
	}
	require.Equal(t, "audit_events_first", lies(t, super, open), "as does what comes after it")
	entered(t, super)
	report := verify(t, exported(t, f, reports.Selection{}))
	require.True(t, report.OK(), "%+v", report.Findings)
	refusedAtCommit(t, super, "version_has_its_event", `UPDATE tickets SET version = version + 1 WHERE id = '`+open+`'`)
}

// TestE2EPartitionsAreCreatedDuringWrites: it locks the tables in orders of its own, and neither side may be ended for the other.
func TestE2EPartitionsAreCreatedDuringWrites(t *testing.T) {
	t.Parallel()
	f := setup(t)
	migrateTo(t, f.url, 28, migrations.Latest, 28)
	tx := dbtest.Hold(t, dbtest.PoolOf(t, f.url), `LOCK TABLE audit_events IN ROW EXCLUSIVE MODE`)
	done := make(chan error, 1)
	go func() {
		_, _, err := pg.MigrateTo(t.Context(), f.url, 29)
		done <- err
	}()
	watch := superuser(t, f.url)
	dbtest.Eventually(t, "the migration to wait for the writer", func() bool {
		return len(rowsOf(t, watch, `SELECT FROM pg_locks JOIN pg_stat_activity USING (pid)
			WHERE datname = current_database() AND NOT granted AND relation = 'audit_events'::regclass`)) > 0
	})
	_, err := tx.Exec(t.Context(), `LOCK TABLE tickets IN ROW EXCLUSIVE MODE`)
	require.NoError(t, err, "the writer goes on")
	require.NoError(t, tx.Commit(t.Context()))
	require.NoError(t, <-done)
	migrateTo(t, f.url, migrations.Latest, 29, migrations.Latest)
	f.of(t, time.Now(), "Decide") //nolint:forbidigo // as ids are
}

// A single ticket of a month to come, by a process whose clock was ahead, lies in the way of that month's table.
func TestFutureClockDoesNotBlockOtherPartitions(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn, service := superuser(t, f.url), asService(t, f.url)
	now := rowsOf(t, conn, `SELECT clock_timestamp() AS now`)[0]["now"].(time.Time) //nolint:forcetypeassert // a time
	early := f.of(t, monthOf(now, 5).Add(time.Hour), "Decide", "Claim")
	require.Equal(t, "audit_events_other", lies(t, conn, early))
	for _, step := range []struct{ ahead, made int }{{4, 1}, {5, 0}, {6, 1}, {6, 0}} {
		require.EqualValues(t, step.made, rowsOf(t, service, `SELECT prepare_months($1) AS made`, step.ahead)[0]["made"], "%d months ahead", step.ahead)
	}
	require.Equal(t, "audit_events_other", lies(t, conn, f.of(t, monthOf(now, 5).Add(2*time.Hour), "Decide")))
	require.Equal(t, "audit_events_"+monthOf(now, 6).Format("2006_01"), lies(t, conn, f.of(t, monthOf(now, 6), "Decide")))
	requireChain(t, f.store, early)
}
