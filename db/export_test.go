package db_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/tickets"
)

// logKey is the key that signs checkpoints in tests.
func logKey(t *testing.T) (*audit.Signer, audit.PublicKey) {
	t.Helper()
	log, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(t, err)
	key, err := audit.ParsePublicKey(log.Public())
	require.NoError(t, err)
	return log, key
}

// entered gives every event its place in the log and signs a checkpoint, as a superuser.
func entered(t *testing.T, conn *pgx.Conn) {
	t.Helper()
	log, _ := logKey(t)
	event, err := audit.ParsePublicKey(dbtest.Signer(t).Public())
	require.NoError(t, err)
	certificate, err := audit.Certify(log, event)
	require.NoError(t, err)
	exec(t, conn, `INSERT INTO audit_keys (key_id, public, certificate) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, event.ID, event.Text, certificate)
	entries := integrator(t, conn.Config().ConnString())
	drain(t, entries, 1000)
	size, err := entries.Size(t.Context())
	require.NoError(t, err)
	tree, err := audit.ReadEdge(size, entries.Tiles(t.Context()))
	require.NoError(t, err)
	root := tree.Root()
	note, err := audit.SignCheckpoint(log, tree.Size(), root)
	require.NoError(t, err)
	require.NoError(t, entries.Compared(t.Context())) // as a signer does first
	exec(t, conn, `INSERT INTO audit_checkpoints (size, prev_size, root, note) SELECT $1, coalesce(max(size), 0), $2, $3 FROM audit_checkpoints`,
		tree.Size(), root[:], note)
}

// exported is the database as a bundle.
func exported(t *testing.T, f fixture, s reports.Selection) *audit.Bundle {
	t.Helper()
	var out bytes.Buffer
	_, err := reports.Export(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Box(t), s, audit.NewBundleWriter(&out, time.Unix(0, 0)), nil)
	require.NoError(t, err)
	b, err := audit.ReadBundle(bytes.NewReader(out.Bytes()), int64(out.Len()))
	require.NoError(t, err)
	return b
}

func verify(t *testing.T, b *audit.Bundle) audit.Report {
	t.Helper()
	_, key := logKey(t)
	r, err := audit.VerifyBundle(t.Context(), b, audit.VerifyConfig{Key: key})
	require.NoError(t, err)
	return r
}

// everyVerb opens a ticket for each verb and carries it out.
func everyVerb(t *testing.T, f fixture) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(verbs)) {
		id := prepare(t, f.store, verbs[name])
		_, err := f.store.Advance(t.Context(), tickets.Ref{ID: id}, verbs[name].do)
		require.NoError(t, err, name)
	}
}

func TestE2EExportVerifiesAfterEveryTransition(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	everyVerb(t, f)
	require.NoError(t, f.store.NoteServiceEvent(t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker, Name: "w"}, map[string]any{"n": 1, "<": "ü"}))
	entered(t, conn)
	everyVerb(t, f)
	entered(t, conn)
	last := f.submit(t, plan(stage(1))).ID

	r := verify(t, exported(t, f, reports.Selection{}))
	require.Empty(t, r.Findings)
	var tickets int64
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM tickets`).Scan(&tickets))
	require.Equal(t, tickets, r.Tickets)
	require.GreaterOrEqual(t, r.Streams, int64(1))
	require.Equal(t, int64(1), r.Open, "the last is not in the log yet")
	require.Equal(t, int64(2), r.Checkpoints)

	one := exported(t, f, reports.Selection{Ticket: last})
	require.Equal(t, "ticket "+last, one.Manifest.Selection)
	r = verify(t, one)
	require.Empty(t, r.Findings)
	require.Equal(t, int64(1), r.Events)
}

// A range has all that happened in it, and what lies next to it on either side.
// full is a file on a disk that has no room left.
type full struct{}

func (full) Write([]byte) (int, error) {
	return 0, &fs.PathError{Op: "write", Path: "x.tar", Err: syscall.ENOSPC}
}

func TestFullDiskIsNotReportedAsUnavailable(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.of(t, retired)
	entered(t, superuser(t, f.url))
	_, err := reports.Export(t.Context(), dbtest.PoolOf(t, f.url), nil, reports.Selection{}, audit.NewBundleWriter(full{}, time.Unix(0, 0)), nil)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.NotErrorIs(t, err, pg.ErrUnavailable)
}

func TestE2EExportOfATimeRangeIsComplete(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	before := f.submit(t, plan(stage(1))).ID
	f.submit(t, plan(stage(1)))
	var from time.Time
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT clock_timestamp()`).Scan(&from))
	within := f.submit(t, plan(stage(2))).ID
	_, err := f.decide(t, before, "ana", approvals.Approve)
	require.NoError(t, err)
	var to time.Time
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT clock_timestamp()`).Scan(&to))
	for range 3 {
		f.submit(t, plan(stage(1)))
	}
	entered(t, conn)

	b := exported(t, f, reports.Selection{From: from, To: to})
	r := verify(t, b)
	require.Empty(t, r.Findings)
	require.Equal(t, int64(1), b.Manifest.From, "one entry before")
	require.Equal(t, int64(6), b.Manifest.To, "and one after")
	require.Equal(t, int64(4), r.Tickets, "those that it touched, whole, and one on either side")
	require.Equal(t, int64(8), b.Manifest.Leaves, "the hashes of all")

	exec(t, conn, `SET session_replication_role = replica`)
	exec(t, conn, `DELETE FROM audit_events WHERE ticket_id = $1`, within)
	exec(t, conn, `DELETE FROM tickets WHERE id = $1`, within)
	r = verify(t, exported(t, f, reports.Selection{From: from, To: to}))
	require.Equal(t, audit.ClassMissing, r.Findings[0].Class)
	require.Equal(t, within, r.Findings[0].Stream, "whoever leaves out a ticket of the range is found out")
}

// TestE2EEveryReceiptAgreesWithTheLog also when it is asked for long after, and the data of its ticket is destroyed.
func TestE2EEveryReceiptAgreesWithTheLog(t *testing.T) {
	t.Parallel()
	f := setup(t)
	everyVerb(t, f)
	entered(t, superuser(t, f.url))
	event, err := audit.ParsePublicKey(dbtest.Signer(t).Public())
	require.NoError(t, err)
	_, key := logKey(t)
	var kept []audit.Kept
	for _, row := range rowsOf(t, superuser(t, f.url), `SELECT id FROM tickets`) {
		doc, err := f.store.Receipt(t.Context(), tickets.Ref{ID: row["id"].(string)}) //nolint:forcetypeassert // text
		if errors.Is(err, execution.ErrNoReceipt) {
			continue
		}
		require.NoError(t, err)
		r, err := audit.VerifyReceipt([]byte(doc.Receipt), event)
		require.NoError(t, err)
		leaf, err := hex.DecodeString(r.Leaf)
		require.NoError(t, err)
		kept = append(kept, audit.Kept{Stream: r.TicketID, Seq: r.Sequence, Hash: audit.Hash(leaf), Receipt: &r})
	}
	require.GreaterOrEqual(t, len(kept), 5)
	report, err := audit.VerifyBundle(t.Context(), exported(t, f, reports.Selection{}), audit.VerifyConfig{Key: key, Kept: kept})
	require.NoError(t, err)
	require.Empty(t, report.Findings)
	require.Equal(t, len(kept), report.Kept)
}

// While the log has stopped, nothing gets a place in it: what an auditor asks for of that time is there all the same.
func TestRangeExportIncludesPendingEvents(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.submit(t, plan(stage(1)))
	entered(t, superuser(t, f.url))
	last := f.submit(t, plan(stage(1))).ID
	require.NoError(t, f.store.NoteServiceEvent(t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker, Name: "w"}, nil))
	r := verify(t, exported(t, f, reports.Selection{From: time.Now().Add(-time.Hour)})) //nolint:forbidigo // as an auditor says it
	require.Empty(t, r.Findings)
	require.Equal(t, []int64{2, 1, 2}, []int64{r.Tickets, r.Streams, r.Open}, last)
}
