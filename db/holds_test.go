package db_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/execution"
	"countersign/db/tickets"
)

func TestSendIntentRespectsHaltAndRestoreStop(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	exec(t, super, `INSERT INTO river_queue (name, created_at, updated_at) VALUES ('execute', now(), now())`)
	for _, hold := range []struct {
		set, lift string
		want      error
	}{
		{`UPDATE river_queue SET paused_at = now()`, `UPDATE river_queue SET paused_at = NULL`, execution.ErrHalted},
		{`INSERT INTO audit_status (part, held, red_since, reason) VALUES ('signer', true, now(), 'of the test')`, `DELETE FROM audit_status`, execution.ErrLogHeld},
		{`INSERT INTO audit_status (part, timeline) VALUES ('signer', '7/00000001')`, `UPDATE audit_status SET timeline = server_timeline()`, tickets.ErrLogUnchecked},
	} {
		unclaimed, claimed := prepare(t, f.store, verb{after: []string{"Decide"}}), prepare(t, f.store, verb{after: []string{"Decide", "Claim"}})
		exec(t, super, hold.set)
		_, err := f.store.Claim(t.Context(), unclaimed, func(approvals.Ticket) []execution.Lane { return nil }, claimNow)
		require.ErrorIs(t, err, hold.want, "at the claim")
		require.ErrorIs(t, begin(t, f.store, claimed), hold.want, "at the door")
		x, err := f.store.Ticket(t.Context(), tickets.Ref{ID: claimed})
		require.NoError(t, err)
		require.Equal(t, approvals.Approved, x.State, "nothing was written")
		exec(t, super, hold.lift)
		require.NoError(t, begin(t, f.store, claimed))
	}
}

// A promoted server counts as checked when the log matches, not when a check was attempted.
func TestOnlyAHealthyCheckRecordsTheTimeline(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	log := integrator(t, f.url)
	seen := func() (here bool) {
		require.NoError(t, super.QueryRow(t.Context(), `SELECT timeline = server_timeline() FROM audit_status WHERE part = 'signer'`).Scan(&here))
		return here
	}
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "", false))
	require.True(t, seen())
	exec(t, super, `UPDATE audit_status SET timeline = '7/00000001'`)
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "the file is gone", false))
	require.False(t, seen())
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "", false))
	require.True(t, seen())
}

// TestPossiblyOlderDatabaseHasAnotherTimeline: files or a dump that are restored where they were made have the same server and timeline, but another
// start, or other tables.
func TestPossiblyOlderDatabaseHasAnotherTimeline(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	var parts []string
	require.NoError(t, super.QueryRow(t.Context(), `SELECT string_to_array(server_timeline(), '/')`).Scan(&parts))
	require.Len(t, parts, 4)
	var table, start string
	require.NoError(t, super.QueryRow(t.Context(), `SELECT 'audit_status'::regclass::oid::text, extract(epoch FROM pg_postmaster_start_time())::text`).Scan(&table, &start))
	require.Equal(t, []string{table, start}, parts[2:])
}

// TestRestoreStopDatesFromTheLatestRestore: calls may have been made between the one before and this one.
func TestRestoreStopDatesFromTheLatestRestore(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	log := integrator(t, f.url)
	since := func() (at time.Time) {
		require.NoError(t, super.QueryRow(t.Context(), `SELECT coalesce(held_since, 'epoch') FROM audit_status WHERE part = 'signer'`).Scan(&at))
		return at
	}
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "the file is gone", false))
	require.Equal(t, time.Unix(0, 0).UTC(), since().UTC(), "calls are made while it has only stopped")
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "it is older", true))
	first := since()
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "it is older", true))
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "", false))
	require.Equal(t, first, since(), "it stays held, since then")
	exec(t, super, `UPDATE audit_status SET timeline = '7/00000001'`)
	require.NoError(t, log.Report(t.Context(), auditlog.Signer, "it is older", true))
	require.Greater(t, since(), first)
}

// TestLogFaultIsRecordedWithAnyBytes: others may have written a part of it, and no call is made only once it is noted.
func TestLogFaultIsRecordedWithAnyBytes(t *testing.T) {
	t.Parallel()
	f := setup(t)
	log := integrator(t, f.url)
	for given, noted := range map[string]string{
		"the answer was 500 Gr\xf6\xdfe\x00": "the answer was 500 Gr\uFFFDe\uFFFD",
		"x" + strings.Repeat("\u00e9", 1000): "x" + strings.Repeat("\u00e9", 999), // and half of one more
	} {
		require.NoError(t, log.Report(t.Context(), auditlog.Signer, given, false))
		troubles, err := log.Troubles(t.Context())
		require.NoError(t, err)
		require.Len(t, troubles, 1)
		require.Equal(t, noted, troubles[0].Reason)
	}
}
