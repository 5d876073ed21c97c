package audit_test

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// full returns a typical ticket, with 13 events.
func full(n int) *story {
	s := &story{now: at}
	sub, plan := submission()
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:], uint64(n)) //nolint:gosec // counts up
	sub.ID = approvals.TicketID(id)
	tr, err := approvals.Submit(sub, plan, directory, s.now)
	if err != nil {
		panic(err)
	}
	s.write(tr)
	s.must(s.ticket.Notified("w1", approvals.Card{Channel: "C0X", TS: "1.2"}, at))
	s.approve("ana")
	s.must(s.ticket.Notified("w1", approvals.Card{Channel: "C0X", TS: "1.3"}, at))
	s.approve("bo")
	s.must(s.ticket.Claim("w1", directory, s.ticket.Plan, at))
	s.must(s.ticket.BeginExecution(1, "w1", s.ticket.Binding("u").Digest(), directory, s.ticket.Plan, at))
	s.must(s.ticket.FinishExecution(1, "w1", approvals.Outcome{Kind: approvals.Answered, Success: true, Result: &approvals.Result{}}, at))
	s.must(s.ticket.Delivered("w1", approvals.DeliveryAttempt{Seq: s.ticket.CallbackSeq, Number: 1, Status: 204}, at))
	return s
}

func (s *story) must(tr approvals.Transition, err error) {
	if err != nil {
		panic(err)
	}
	s.write(tr)
}

// writeMany streams a bundle with at least the given number of events.
func writeMany(t *testing.T, path string, events int64) (log audit.PublicKey) {
	t.Helper()
	file, err := os.Create(path) //nolint:gosec // in a directory of the test's own
	require.NoError(t, err)
	out := bufio.NewWriterSize(file, 1<<20)
	b, w := audit.NewBundleWriter(out, at), worldOf(named(1))
	var tree audit.Tree
	w.checkpoints = nil
	for n := 0; tree.Size() < events; n++ {
		s := full(n)
		for _, e := range s.entries {
			line := row(e)
			line.Index = new(tree.Size())
			require.NoError(t, b.Event(line))
			require.NoError(t, b.Leaf(tree.Size(), e.Hash[:]))
			tree.Add(e.Hash)
		}
		require.NoError(t, b.Ticket(ticketRow(s.ticket, s.entries[len(s.entries)-1].Hash)))
		if n%100 == 0 || tree.Size() >= events {
			w.sign(tree, at.Add(time.Duration(n)*time.Second))
		}
	}
	for _, c := range w.checkpoints {
		require.NoError(t, b.Checkpoint(c))
	}
	require.NoError(t, b.Key(w.keys[0]))
	_, err = b.Close(audit.Manifest{MadeAt: at, To: tree.Size()})
	require.NoError(t, err)
	require.NoError(t, out.Flush())
	require.NoError(t, file.Close())
	return public(w.log)
}

func usage(t *testing.T) (cpu time.Duration, peak int64) {
	t.Helper()
	var u syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), u.Maxrss / 1024
}

// This verifies a bundle of EVIDENCE events (default 3000) and logs the cost; see make evidence.
func TestE2EManyEventsAreVerifiedAsAStream(t *testing.T) {
	t.Parallel()
	events, err := strconv.ParseInt(os.Getenv("EVIDENCE"), 10, 64)
	if err != nil {
		events = 3000
	}
	path := filepath.Join(t.TempDir(), "many.tar")
	key := writeMany(t, path, events)
	info, err := os.Stat(path)
	require.NoError(t, err)
	fmt.Printf("bundle  %d events  %d MB\n", events, info.Size()>>20)
	for _, quick := range []bool{true, false} {
		b, err := audit.OpenBundle(path)
		require.NoError(t, err)
		began := time.Now() //nolint:forbidigo // it is measured
		start, _ := usage(t)
		r, err := audit.VerifyBundle(t.Context(), b, audit.VerifyConfig{Key: key, Quick: quick})
		require.NoError(t, err)
		require.Empty(t, r.Findings)
		require.GreaterOrEqual(t, r.Events, events)
		cpu, peak := usage(t)
		name := map[bool]string{true: "hashes, chains and tree", false: "everything"}[quick]
		took := time.Since(began) //nolint:forbidigo // likewise
		fmt.Printf("%-24s wall %s  cpu %s  peak %d MB\n", name, took.Round(time.Millisecond), (cpu - start).Round(time.Millisecond), peak)
		require.NoError(t, b.Close())
	}
}
