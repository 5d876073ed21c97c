package db_test

import (
	"context"
	"encoding/json"
	"io"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/migrations"
)

// of opens a ticket whose id is of another time, and takes it through verbs.
// Its Idempotency-Key has expired, so it can be deleted.
func (f fixture) of(t *testing.T, at time.Time, after ...string) string {
	t.Helper()
	id := f.keyedOf(t, at, after...)
	past(t, f)(`DELETE FROM idempotency_keys WHERE ticket_id = $1`, id)
	return id
}

// keyedOf is like of, but the ticket keeps its Idempotency-Key.
func (f fixture) keyedOf(t *testing.T, at time.Time, after ...string) string {
	t.Helper()
	id := uuid.Must(uuid.NewV7())
	for i := range 6 {
		id[i] = byte(at.UnixMilli() >> (40 - 8*i)) //nolint:gosec // a byte of it
	}
	x := f.open(t, eventful(), func(r *tickets.SubmitRequest) { r.Submission.ID = approvals.TicketID(id) })
	for _, name := range after {
		f.advance(t, x.ID, verbs[name].do)
	}
	return x.ID
}

var retired = time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC)

// TestE2ERetentionDeletesOldTicketsAndTheRestStillVerifies lets months go and verifies the log.
func TestE2ERetentionDeletesOldTicketsAndTheRestStillVerifies(t *testing.T) {
	t.Parallel()
	f := setup(t)
	delivered := []string{"Decide", "Claim", "BeginExecution", "FinishExecution", "DeliveryFailed", "Delivered"}
	old := []string{f.of(t, retired.Add(-time.Millisecond), delivered...), f.of(t, retired.AddDate(0, -7, 0), delivered...)}
	kept := f.of(t, retired, delivered...)
	f.advance(t, old[0], verbs["Refuse"].do) // between the events of others
	super := superuser(t, f.url)
	entered(t, super)
	report := verify(t, exported(t, f, reports.Selection{}))
	require.True(t, report.OK(), "%+v", report.Findings)
	leaves := hashes(t, super)

	pool, signer := dbtest.PoolOf(t, f.url), dbtest.Signer(t)
	would, due, err := retention.WouldRetain(t.Context(), pool, signer, retired)
	require.NoError(t, err)
	require.True(t, due)
	require.EqualValues(t, 2, would.Tickets)
	require.Empty(t, rowsOf(t, super, `SELECT * FROM retentions`), "only tried")
	did, due, err := retention.Retain(t.Context(), pool, signer, retired, person("vera"))
	require.NoError(t, err)
	require.True(t, due)
	require.Equal(t, would, did)
	said := map[string]int64{}
	entries := len(rowsOf(t, super, `SELECT * FROM audit_leaves`))
	n, err := retention.DeleteRetained(t.Context(), pool, func(what string, n int64) { said[what] = n })
	require.NoError(t, err)
	require.EqualValues(t, 2, n)
	require.EqualValues(t, 2, said["tickets deleted"])
	require.NotZero(t, said["log entries processed"], "which takes as long as the tickets")
	require.EqualValues(t, entries-len(rowsOf(t, super, `SELECT * FROM audit_leaves`)), said["log entries processed"])
	_, due, err = retention.Retain(t.Context(), pool, signer, retired, person("vera"))
	require.NoError(t, err)
	require.False(t, due, "it was done before")

	requireChain(t, f.store, kept)
	require.Equal(t, leaves, hashes(t, super), "the log as it was")
	require.Len(t, rowsOf(t, super, `SELECT 1 FROM audit_leaves WHERE stream = ANY($1)`, old), 1, "the last entry, which says where the log goes on")
	entered(t, super)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	for _, id := range old {
		requireNoTraceOf(t, f, id)
	}
	require.Equal(t, leaves, hashes(t, super)[:len(leaves)], "the log as it was")
	report = verify(t, exported(t, f, reports.Selection{}))
	require.True(t, report.OK(), "%+v", report.Findings)
	require.EqualValues(t, len(leaves)-len(rowsOf(t, super, `SELECT 1 FROM audit_events`)), report.Retained)
	report = verify(t, exported(t, f, reports.Selection{Ticket: kept}))
	require.True(t, report.OK(), "%+v", report.Findings)

	exec(t, super, `SET session_replication_role = replica`)
	exec(t, super, `DELETE FROM audit_events WHERE ticket_id = $1 AND seq = 2`, kept)
	require.False(t, verify(t, exported(t, f, reports.Selection{})).OK(), "another event that is gone is missed all the same")
}

// TestE2ETicketMarkedForDeletionCannotChange: the event would be one that nothing answers for, and, without a place in
// the log yet, stop the log for ever.
func TestE2ETicketMarkedForDeletionCannotChange(t *testing.T) {
	t.Parallel()
	f := setup(t)
	over := []string{"Cancel", "DeliveryFailed", "Delivered"}
	old, next := f.of(t, retired.AddDate(0, -1, 0), over...), f.of(t, retired, over...)
	super := superuser(t, f.url)
	entered(t, super)
	pool, signer := dbtest.PoolOf(t, f.url), dbtest.Signer(t)

	changing := dbtest.Hold(t, pool, `SELECT 1 FROM tickets WHERE id = $1 FOR NO KEY UPDATE`, old)
	done := make(chan error, 1)
	go func() {
		_, _, err := retention.Retain(t.Context(), pool, signer, retired, person("vera"))
		done <- err
	}()
	dbtest.Eventually(t, "the retention to wait for who is changing a ticket", func() bool {
		return len(rowsOf(t, super, `SELECT FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE datname = current_database() AND NOT granted`)) > 0
	})
	require.NoError(t, changing.Rollback(t.Context()))
	require.NoError(t, <-done)

	for _, name := range []string{"Shred", "Refuse"} {
		_, err := f.store.Advance(t.Context(), tickets.Ref{ID: old}, verbs[name].do)
		require.Equal(t, approvals.CodeNotFound, approvals.ErrorCode(err), name)
	}
	f.advance(t, next, verbs["Shred"].do)
	entered(t, super)
	_, _, err := retention.WouldRetain(t.Context(), pool, signer, retired.AddDate(0, 1, 0))
	require.ErrorContains(t, err, "without --dry-run to finish it", "the events that are left are not taken for some that the log lacks")
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	_, due, err := retention.Retain(t.Context(), pool, signer, retired.AddDate(0, 1, 0), person("vera"))
	require.NoError(t, err)
	require.True(t, due)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	entered(t, super)
	report := verify(t, exported(t, f, reports.Selection{}))
	require.True(t, report.OK(), "%+v", report.Findings)
}

// hashes are those of the whole log, wherever they lie.
func hashes(t *testing.T, conn *pgx.Conn) (out []audit.Hash) {
	t.Helper()
	var size int64
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT max(leaf_index) + 1 FROM audit_leaves`).Scan(&size))
	require.NoError(t, auditlog.EachLeaf(t.Context(), conn, size, func(index int64, hash []byte) error {
		require.EqualValues(t, len(out), index)
		out = append(out, audit.Hash(hash))
		return nil
	}))
	return out
}

// requireNoTraceOf looks through every table for the id of a ticket.
func requireNoTraceOf(t *testing.T, f fixture, id string) {
	t.Helper()
	conn := superuser(t, f.url)
	for _, table := range rowsOf(t, conn, `SELECT format('%I', tablename) AS name FROM pg_tables WHERE schemaname = 'public'`) {
		name := table["name"].(string) //nolint:forcetypeassert // text
		require.Empty(t, rowsOf(t, conn, `SELECT x::text FROM `+name+` x WHERE strpos(x::text, $1) > 0`, id), name)
	}
}

func TestE2ERetentionKeepsTicketsThatAreStillNeeded(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		after []string
		month time.Time
		enter bool
	}{
		"is still pending":                    {nil, retired, true},
		"is still owed a callback":            {[]string{"Cancel"}, retired, true},
		"in no signed checkpoint":             {[]string{"Cancel", "DeliveryFailed", "Delivered"}, retired, false},
		"is not the beginning of one, in UTC": {nil, retired.Add(time.Hour), true},
		"is not over yet":                     {nil, time.Date(2199, 1, 1, 0, 0, 0, 0, time.UTC), true},
	} {
		f := setup(t)
		f.of(t, retired.AddDate(0, -1, 0), c.after...)
		if c.enter {
			entered(t, superuser(t, f.url))
		}
		before := contents(t, superuser(t, f.url))
		_, _, err := retention.Retain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), c.month, person("vera"))
		require.ErrorContains(t, err, want)
		require.Equal(t, before, contents(t, superuser(t, f.url)), want)
	}
}

func TestRetentionNeedsItsEvent(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.of(t, retired.AddDate(0, -1, 0), "Cancel", "DeliveryFailed", "Delivered")
	entered(t, superuser(t, f.url))
	conn := asRole(t, f.url, "countersign_shredder")
	refused(t, conn, restrictViolation, `SELECT retain_from('2025-03-01Z')`)
	require.EqualValues(t, 0, rowsOf(t, conn, `SELECT delete_retained(100) AS n`)[0]["n"])
	for _, sql := range []string{`DELETE FROM tickets`, `DELETE FROM audit_events`, `INSERT INTO retentions VALUES ('x', now(), 1)`} {
		refused(t, conn, insufficientPrivilege, sql)
	}
	refused(t, asService(t, f.url), insufficientPrivilege, `SELECT delete_retained(100)`)
	require.Equal(t, audit.Stream, "audit")
}

// letGo returns a database with one ticket that retention covers and two that it does not, in a signed log that is
// longer than a tile.
func letGo(t *testing.T) (f fixture, old, kept string) {
	t.Helper()
	f = setup(t)
	over := []string{"Cancel", "DeliveryFailed", "Delivered"}
	kept = f.of(t, retired, over...)
	old = f.of(t, retired.AddDate(0, -1, 0), over...)
	for range 300 {
		require.NoError(t, f.store.NoteServiceEvent(t.Context(), "test", "test.noted", person("vera"), nil))
	}
	entered(t, superuser(t, f.url))
	return f, old, kept
}

// Any other gap in the log is evidence of a deletion.
func TestE2EOnlyEntriesCoveredByRetentionCanBeDeleted(t *testing.T) {
	t.Parallel()
	f, old, kept := letGo(t)
	super := superuser(t, f.url)
	count := func() int { return len(rowsOf(t, super, `SELECT 1 FROM audit_leaves`)) }
	shred := asRole(t, f.url, "countersign_shredder")
	refused(t, shred, insufficientPrivilege, `DELETE FROM audit_leaves`)
	refused(t, asService(t, f.url), insufficientPrivilege, `SELECT delete_retained_entries('', 100)`)
	before := count()
	require.Nil(t, rowsOf(t, shred, `SELECT delete_retained_entries('', 100) AS last`)[0]["last"])
	require.Equal(t, before, count(), "nothing was let go yet")
	refused(t, super, restrictViolation, `DELETE FROM audit_leaves WHERE stream = $1`, old)

	_, _, err := retention.Retain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	for _, stream := range []string{kept, "test"} {
		refused(t, super, restrictViolation, `DELETE FROM audit_leaves WHERE stream = $1`, stream)
	}
	refused(t, super, restrictViolation, `UPDATE audit_leaves SET hash = hash WHERE stream = $1`, old)
	refused(t, super, restrictViolation, `DELETE FROM audit_tiles`)
	exec(t, super, `INSERT INTO audit_leaves SELECT 4000, $1, 99, hash FROM audit_leaves WHERE leaf_index = 0`, old)
	refused(t, super, restrictViolation, `DELETE FROM audit_leaves WHERE leaf_index = 4000`) // no retention has named it
	require.NotNil(t, rowsOf(t, shred, `SELECT delete_retained_entries('', 100) AS last`)[0]["last"])
	require.Len(t, rowsOf(t, super, `SELECT 1 FROM audit_leaves WHERE stream = $1`, old), 1, "that one")
}

// TestE2EAnEntryStaysWhoseHashTheTreeDoesNotHave: it would be the only one to say what was there.
func TestE2EAnEntryStaysWhoseHashTheTreeDoesNotHave(t *testing.T) {
	t.Parallel()
	f, old, _ := letGo(t)
	super := superuser(t, f.url)
	pool := dbtest.PoolOf(t, f.url)
	_, _, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	exec(t, super, `SET session_replication_role = replica`)
	exec(t, super, `UPDATE audit_leaves SET hash = sha256(hash) WHERE stream = $1 AND seq = 2`, old)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.ErrorContains(t, err, "is not what the tree over it has")
	require.Len(t, rowsOf(t, super, `SELECT 1 FROM audit_leaves WHERE stream = $1 AND seq = 2`, old), 1)
}

// TestE2EDeletedEntryIsDetectedBesideRetention: the tiles have its hash as well.
func TestE2EDeletedEntryIsDetectedBesideRetention(t *testing.T) {
	t.Parallel()
	f, _, kept := letGo(t)
	super := superuser(t, f.url)
	pool := dbtest.PoolOf(t, f.url)
	_, _, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	entered(t, super)
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)

	exec(t, super, `SET session_replication_role = replica`)
	exec(t, super, `DELETE FROM audit_leaves WHERE stream = $1 AND seq = 2`, kept)
	require.NotEmpty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
	exec(t, super, `DELETE FROM audit_events WHERE ticket_id = $1 AND seq = 2`, kept)
	require.NotEmpty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
}

// This test migrates a database in which retention deleted months but not their log entries.
func TestE2ERetentionOfAnEarlierReleaseIsFinished(t *testing.T) {
	t.Parallel()
	f, old, _ := letGo(t)
	super := superuser(t, f.url)
	pool := dbtest.PoolOf(t, f.url)
	_, _, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	exec(t, super, `ALTER TABLE retentions DROP COLUMN last_entry`)
	step, err := migrations.FS.ReadFile("036_entries.up.sql")
	require.NoError(t, err)
	_, err = super.PgConn().Exec(t.Context(), string(step)).ReadAll()
	require.NoError(t, err)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	require.Empty(t, rowsOf(t, super, `SELECT 1 FROM audit_leaves WHERE stream = $1`, old))
}

// An attacker with write access restores the ticket from a backup, after the log has dropped it.
func TestE2EDeletedTicketCannotBeReinserted(t *testing.T) {
	t.Parallel()
	f, old, _ := letGo(t)
	super := superuser(t, f.url)
	pool := dbtest.PoolOf(t, f.url)
	exec(t, super, `CREATE TEMP TABLE backup AS SELECT * FROM audit_events WHERE ticket_id = $1`, old)
	_, _, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	entered(t, super)

	exec(t, super, `INSERT INTO audit_events SELECT * FROM backup`)
	_, err = integrator(t, f.url).Integrate(t.Context(), dbtest.Keyring(t), 100)
	require.ErrorContains(t, err, "retention has deleted its ticket")
}

// Postgres looks for what refers to a row that is deleted. Without an index it reads a whole table for each, which is how letting go of a
// month can take days.
func TestWhatRefersToATicketIsFoundByAnIndex(t *testing.T) {
	t.Parallel()
	rows, err := superuser(t, dbtest.Database(t)).Query(t.Context(), `SELECT conname FROM pg_constraint c
		WHERE contype = 'f' AND confrelid = ANY ('{tickets, cards, deliveries, audit_events}'::regclass[])
		AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.conrelid AND i.indkey[0] = c.conkey[1])`)
	require.NoError(t, err)
	without, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.Empty(t, without)
}

// TestRetentionDoesNotCauseASecondSend has one that was open until today: who lost the answer sends it again, under the same key.
func TestRetentionDoesNotCauseASecondSend(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.keyedOf(t, retired.AddDate(0, -1, 0), "Cancel", "DeliveryFailed", "Delivered")
	back := past(t, f)
	back(`UPDATE tickets SET finished_at = clock_timestamp() - interval '23 hours'`)
	entered(t, superuser(t, f.url))
	pool, signer := dbtest.PoolOf(t, f.url), dbtest.Signer(t)
	for _, try := range []func() error{
		func() error { _, _, err := retention.WouldRetain(t.Context(), pool, signer, retired); return err },
		func() error {
			_, _, err := retention.Retain(t.Context(), pool, signer, retired, person("vera"))
			return err
		},
	} {
		require.ErrorContains(t, try(), id+" ended less than a day ago")
	}
	back(`UPDATE tickets SET finished_at = finished_at - interval '1 hour'`)
	_, due, err := retention.Retain(t.Context(), pool, signer, retired, person("vera"))
	require.NoError(t, err)
	require.True(t, due)
}

func TestRetentionKeepsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.keyedOf(t, retired.AddDate(0, -1, 0), "Decide", "Claim", "BeginExecution", "Abandon", "DeliveryFailed", "Delivered")
	past(t, f)(`UPDATE tickets SET finished_at = clock_timestamp() - interval '2 days'`)
	entered(t, superuser(t, f.url))
	_, _, err := retention.Retain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), retired, person("vera"))
	require.ErrorContains(t, err, "unknown outcome: 1, the first is "+id)
}

func TestRetentionRunsOneAtATime(t *testing.T) {
	t.Parallel()
	pool := dbtest.PoolOf(t, setup(t).url)
	err := retention.Retaining(t.Context(), pool, func(ctx context.Context) error {
		require.ErrorIs(t, retention.Retaining(ctx, pool, func(context.Context) error { panic("beside another") }), retention.ErrRetaining)
		return io.EOF
	})
	require.ErrorIs(t, err, io.EOF)
	require.NoError(t, retention.Retaining(t.Context(), pool, func(context.Context) error { return nil }))
}

// An investigation needs all the data that is left.
func TestRetentionRefusesDuringARestoreStop(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.of(t, retired.AddDate(0, -1, 0), "Cancel", "DeliveryFailed", "Delivered")
	super := superuser(t, f.url)
	entered(t, super)
	exec(t, super, `INSERT INTO audit_status (part, red_since, reason, held) VALUES ('signer', now(), 'it is older than what was published', true)
		ON CONFLICT (part) DO UPDATE SET red_since = now(), reason = excluded.reason, held = true`)
	_, _, err := retention.Retain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), retired, person("vera"))
	require.ErrorContains(t, err, "it is older than what was published")
	require.Empty(t, rowsOf(t, super, `SELECT * FROM retentions`))
}

// TestE2ERetentionEventsStayBoundedForScatteredTickets has a month whose every event stands alone in the log, as where each
// answer is read under a rule that calls it sensitive. One event that named all of their places could not be read back, and stop the log for ever.
func TestE2ERetentionEventsStayBoundedForScatteredTickets(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.of(t, retired.AddDate(0, -1, 0), "Cancel", "DeliveryFailed", "Delivered")
	super := superuser(t, f.url)
	entered(t, super)
	const scattered = 25_000
	exec(t, super, `SET session_replication_role = replica`)
	exec(t, super, `INSERT INTO audit_events SELECT clone.* FROM audit_events e, generate_series(1, $1) n,
		jsonb_populate_record(e, jsonb_build_object('seq', 100 + n, 'canon', '', 'data', '{}')) clone WHERE e.seq = 1`, scattered)
	exec(t, super, `INSERT INTO audit_leaves SELECT 1000 + 2 * (seq - 100), ticket_id, seq, hash FROM audit_events WHERE seq > 100`)
	exec(t, super, `INSERT INTO audit_checkpoints SELECT 1000000, max(size), '\x00'::bytea || substring(max(root::text)::bytea FOR 31), '' FROM audit_checkpoints`)

	did, due, err := retention.Retain(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	require.True(t, due)
	require.Greater(t, len(did.Entries), scattered)
	var tickets int64
	var entries [][2]int64
	for _, row := range rowsOf(t, super, `SELECT canon FROM service_events WHERE type = 'audit.retained' ORDER BY seq`) {
		canon := row["canon"].([]byte) //nolint:forcetypeassert // bytes
		require.Less(t, len(canon), 256<<10)
		record, err := audit.ParseRecord(canon)
		require.NoError(t, err)
		var part audit.Retained
		require.NoError(t, json.Unmarshal(record.Data, &part))
		require.Equal(t, did.FirstKept, part.FirstKept)
		tickets, entries = tickets+part.Tickets, append(entries, part.Entries...)
	}
	require.Equal(t, did.Entries, entries)
	require.Equal(t, did.Tickets, tickets, "each is counted once")
}
