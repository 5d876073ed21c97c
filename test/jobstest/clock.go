package jobstest

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/test/settle"
)

// SetupWithClock is setup for a test that moves the database's clock with skipTo, instead of waiting.
// It shadows Postgres's time functions with ones that add an offset.
func SetupWithClock(tb testing.TB, change ...func(*Shape)) *World {
	tb.Helper()
	dsn, err := url.Parse(dbtest.Database(tb))
	require.NoError(tb, err)
	owner := Superuser(tb, dsn.String())
	statements := `CREATE SCHEMA test_clock; CREATE TABLE test_clock.skipped AS SELECT interval '0' AS total;
		GRANT USAGE ON SCHEMA test_clock TO PUBLIC; GRANT SELECT, UPDATE ON test_clock.skipped TO PUBLIC;`
	for _, name := range []string{"now", "clock_timestamp", "statement_timestamp"} {
		statements += `CREATE FUNCTION test_clock.` + name + `() RETURNS timestamptz LANGUAGE sql
			AS 'SELECT pg_catalog.` + name + `() + total FROM test_clock.skipped';`
	}
	_, err = owner.Exec(tb.Context(), statements+`GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA test_clock TO PUBLIC`)
	require.NoError(tb, err)
	tb.Cleanup(func() { // the next test may get this database
		_, err := owner.Exec(context.WithoutCancel(tb.Context()), `DROP SCHEMA test_clock CASCADE`)
		require.NoError(tb, err)
	})
	query := dsn.Query()
	query.Set("search_path", "public,test_clock,pg_catalog")
	dsn.RawQuery = query.Encode()
	return SetupOn(tb, dsn.String(), change...)
}

// SkipTo moves the database's clock forward to a time.
func (w *World) SkipTo(at time.Time) {
	w.TB.Helper()
	w.SQL(`UPDATE test_clock.skipped SET total = greatest(total, $1::timestamptz - pg_catalog.clock_timestamp())`, at)
}

// SkipTimers moves the clock to each of a ticket's next n timers, and waits until it has fired.
func (w *World) SkipTimers(id string, n int) {
	w.TB.Helper()
	for range n {
		settle.Wait(w.TB, w.URL)
		due := w.Ticket(id).WakeAt
		w.SkipTo(due)
		w.Await(id, "woken", func(x approvals.Ticket) bool { return x.WakeAt.After(due) })
	}
}
