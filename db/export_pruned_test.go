package db_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/reports"
)

// grown adds tickets to the log, signs a checkpoint after each three, and returns the checkpoints so far.
func grown(t *testing.T, f fixture, tickets int) (all []audit.Checkpoint) {
	t.Helper()
	conn := superuser(t, f.url)
	for i := range tickets {
		if f.submit(t, plan(stage(1))); i%3 == 2 {
			entered(t, conn)
		}
	}
	var notes string
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT string_agg(note, '' ORDER BY size) FROM audit_checkpoints`).Scan(&notes))
	_, key := logKey(t)
	all, err := audit.ReadCheckpoints(notes, key)
	require.NoError(t, err)
	return all
}

func TestE2EExportOfOneTicketDoesNotGrowWithTheLog(t *testing.T) {
	t.Parallel()
	f := setup(t)
	pool := dbtest.PoolOf(t, f.url)
	id := f.submit(t, plan(stage(1))).ID
	size := func() int {
		var out bytes.Buffer
		_, err := reports.Export(t.Context(), pool, nil, reports.Selection{Ticket: id, Pruned: true}, audit.NewBundleWriter(&out, time.Unix(0, 0)), nil)
		require.NoError(t, err)
		return out.Len()
	}
	grown(t, f, 9)
	before := size()
	kept := grown(t, f, 81)
	require.Less(t, size(), before*3/2)

	_, key := logKey(t)
	pruned := exported(t, f, reports.Selection{Ticket: id, Pruned: true})
	against := func(b *audit.Bundle, c ...audit.Checkpoint) (audit.Report, error) {
		return audit.VerifyBundle(t.Context(), b, audit.VerifyConfig{Key: key, Checkpoints: c})
	}
	r, err := against(pruned, kept...)
	require.NoError(t, err)
	require.Empty(t, r.Findings)
	require.True(t, r.ViewsChecked)
	require.Zero(t, r.Open)
	require.Equal(t, len(kept), r.Kept+r.Uncompared)
	require.Positive(t, r.Uncompared)

	r, err = against(pruned, kept[0])
	require.NoError(t, err, "the first checkpoint that covers the ticket")
	require.Equal(t, 1, r.Kept)
	_, err = against(pruned, kept[2])
	require.ErrorIs(t, err, audit.ErrPruned, "a checkpoint that was not compared is no success")
	r, err = against(exported(t, f, reports.Selection{Ticket: id}), kept[2])
	require.NoError(t, err)
	require.Equal(t, 1, r.Kept, "the released format has every hash")

	forked, newer := kept[len(kept)-2], kept[len(kept)-1]
	forked.Root[0]++
	newer.Size++
	r, err = against(pruned, forked, newer)
	require.NoError(t, err)
	require.Equal(t, map[audit.Class]int64{audit.ClassFork: 1, audit.ClassTruncated: 1}, r.Counts)

	_, err = audit.VerifyBundle(t.Context(), pruned, audit.VerifyConfig{Key: key, Kept: []audit.Kept{{Stream: "tkt_other", Seq: 1}}})
	require.ErrorIs(t, err, audit.ErrPruned)
	r, err = audit.VerifyBundle(t.Context(), pruned, audit.VerifyConfig{Key: key, Kept: []audit.Kept{{Stream: id, Seq: 99}}})
	require.NoError(t, err)
	require.Equal(t, map[audit.Class]int64{audit.ClassTruncated: 1}, r.Counts, "a receipt shows that the ticket's last events are missing")
}

func TestE2EEveryChangeToTheProofsOfOneTicketIsDetected(t *testing.T) {
	t.Parallel()
	f := setup(t)
	grown(t, f, 6)
	id := f.submit(t, plan(stage(1))).ID
	grown(t, f, 6)
	dir := t.TempDir()
	to, err := audit.NewBundleDirWriter(dir)
	require.NoError(t, err)
	_, err = reports.Export(t.Context(), dbtest.PoolOf(t, f.url), nil, reports.Selection{Ticket: id, Pruned: true}, to, nil)
	require.NoError(t, err)
	verified := func() bool {
		b, err := audit.OpenBundle(dir)
		if err != nil {
			return false
		}
		defer func() { require.NoError(t, b.Close()) }()
		return verify(t, b).OK()
	}
	require.True(t, verified())
	name := filepath.Join(dir, "subtrees", "00000001.bin")
	proofs, err := os.ReadFile(name) //nolint:gosec // a directory of the test
	require.NoError(t, err)
	for i := range proofs {
		if i%33 > 1 { // each height, and the first byte of each hash
			continue
		}
		changed := bytes.Clone(proofs)
		changed[i] ^= 1
		require.NoError(t, os.WriteFile(name, changed, 0o600)) //nolint:gosec // a directory of the test
		require.False(t, verified(), "byte %d", i)
	}
}
