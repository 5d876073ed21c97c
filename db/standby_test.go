package db_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/tickets"
)

// TestE2EStandbyServesOnlyReadsThatMayBeStale stops a real standby at a moment, and so sees who answers: what
// happens afterwards is known to the primary alone.
func TestE2EStandbyServesOnlyReadsThatMayBeStale(t *testing.T) {
	t.Parallel()
	url, standby := followed(t)
	patient, impatient := onStandby(t, url, standby, time.Hour), onStandby(t, url, standby, time.Second)
	f := fixture{store: patient, url: url}
	before := f.submit(t, plan(stage(1))).ID
	dbtest.Eventually(t, "the standby has it", func() bool {
		var there int
		require.NoError(t, standby.QueryRow(t.Context(), `SELECT count(*) FROM tickets`).Scan(&there))
		return there == 1
	})
	conn := superuser(t, standby.Config().ConnString())
	exec(t, conn, `SELECT pg_wal_replay_pause()`)
	dbtest.Eventually(t, "it stands still", func() (still bool) {
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT pg_get_wal_replay_pause_state() = 'paused'`).Scan(&still))
		return still
	})
	after := f.submit(t, plan(stage(1)))
	dbtest.Eventually(t, "all that may be old is read from the standby", func() bool { return each(lists(t, patient), 1) })
	requireTheTruth(t, f, before, after)
	dbtest.Eventually(t, "one that is too far behind is not asked", func() bool { return each(lists(t, impatient), 2) })

	exec(t, conn, `SELECT pg_wal_replay_resume()`)
	exec(t, conn, `SELECT pg_promote()`)
	f.submit(t, plan(stage(1)))
	dbtest.Eventually(t, "nor is one that follows nobody", func() bool { return each(lists(t, patient), 3) })
}

func each(counts map[string]int, want int) bool {
	for _, n := range counts {
		if n != want {
			return false
		}
	}
	return true
}

// lists counts the tickets on everything that a standby may answer.
func lists(t *testing.T, s *db.Store) map[string]int {
	t.Helper()
	tickets, err := s.Tickets(t.Context(), tickets.Filter{Caller: "payroll-bot", Limit: 9, MayLag: true})
	require.NoError(t, err)
	events, _, err := s.AuditEvents(t.Context(), auditlog.AuditFilter{Type: "ticket.created", Limit: 9})
	require.NoError(t, err)
	now := time.Now() //nolint:forbidigo // an hour more or less does not matter
	figures, err := s.Figures(t.Context(), now.Add(-time.Hour))
	require.NoError(t, err)
	charted, recorded := 0, 0
	for _, day := range figures.Days {
		charted += int(day.Tickets)
	}
	err = s.RecordedCalls(t.Context(), now.Add(-time.Hour), now.Add(time.Hour), func(reports.RecordedCall) error { recorded++; return nil })
	require.NoError(t, err)
	return map[string]int{"a list of tickets": len(tickets), "the audit trail": len(events), "figures": charted, "recorded calls": recorded}
}

// requireTheTruth reads and decides as what happened since the standby stopped demands.
func requireTheTruth(t *testing.T, f fixture, before string, after approvals.Ticket) {
	t.Helper()
	stored, err := f.store.Ticket(t.Context(), tickets.Ref{ID: after.ID, Caller: "payroll-bot"})
	require.NoError(t, err, "its caller reads it")
	require.Equal(t, after, stored)
	list, err := f.store.Tickets(t.Context(), tickets.Filter{Caller: "payroll-bot", Limit: 9})
	require.NoError(t, err)
	require.Len(t, list, 2, "a list that may not lag")
	decided, err := f.decide(t, before, "ana", approvals.Approve)
	require.NoError(t, err)
	require.Equal(t, approvals.Approved, decided.State)
	_, err = f.decide(t, before, "bo", approvals.Approve)
	require.Equal(t, approvals.CodeConflict, approvals.ErrorCode(err), "the next decision knows of the last: %v", err)
}

// followed is a migrated primary with a standby of its own.
func followed(t *testing.T) (url string, standby *pgxpool.Pool) {
	t.Helper()
	primary, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { _ = primary.Stop(context.Background()) })
	url = primary.URL().Reveal()
	_, _, err = pg.Migrate(t.Context(), url)
	require.NoError(t, err)
	copied, err := primary.Standby(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = copied.Stop(context.Background()) })
	standby, err = pg.Open(t.Context(), pg.PoolConfig{URL: copied.URL().Reveal(), Standby: true, MaxConns: 3})
	require.NoError(t, err)
	t.Cleanup(standby.Close)
	return url, standby
}

func onStandby(t *testing.T, url string, standby *pgxpool.Pool, most time.Duration) *db.Store {
	t.Helper()
	s, err := db.New(db.Config{
		Pool: dbtest.PoolOf(t, url), Standby: standby, MostBehind: most, Outbox: &dbtest.Outbox{}, Box: dbtest.Box(t), Signer: dbtest.Signer(t),
	})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}
