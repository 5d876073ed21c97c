package audit_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"countersign/approvals"
	"countersign/audit"
)

// world is a log as the database's tables hold it, for tests to tamper with.
type world struct {
	log         *audit.Signer
	events      []audit.BundleEvent // audit_events and service_events, without log indexes
	tickets     []audit.BundleTicket
	calls       map[string]approvals.Ticket // with their bodies
	leaves      []logged
	checkpoints []audit.BundleCheckpoint
	keys        []audit.BundleKey
	manifest    *audit.Manifest // nil for a full export
	// acknowledged are the operators' acknowledgements.
	acknowledged []audit.BundleAcknowledged
	// continued are the log's continuations.
	continued []audit.BundleContinuation
}

// logged is a row of audit_leaves.
type logged struct {
	audit.BundleUnbound
	hash []byte
}

func row(e audit.Entry) audit.BundleEvent {
	data, _ := json.Marshal(e.Event.Data)
	return audit.BundleEvent{
		Stream: e.Event.TicketID, Seq: e.Event.Seq, Type: string(e.Event.Type), At: audit.BundleTime(e.Event.At), Actor: e.Event.Actor,
		State: string(e.Event.State), Data: data, Canon: e.Canon, Prev: slices.Clone(e.Prev[:]), Hash: slices.Clone(e.Hash[:]),
		KeyID: e.KeyID, Signature: e.Signature,
	}
}

func ticketRow(t approvals.Ticket, head audit.Hash) audit.BundleTicket {
	plan, err := audit.PlanHash(t.Plan)
	if err != nil {
		panic(err)
	}
	return audit.BundleTicket{ID: t.ID, Version: t.Version, State: string(t.State), Head: head[:], Digest: t.Digest, Plan: plan, Key: !t.Call.Key.IsZero()}
}

// enter adds events to the log in the given order, with a checkpoint at the given interval.
func (w *world) enter(order []*audit.BundleEvent, every int) {
	var tree audit.Tree
	for i, e := range order {
		w.leaves = append(w.leaves, logged{audit.BundleUnbound{Index: int64(i), Stream: e.Stream, Seq: e.Seq}, slices.Clone(e.Hash)})
		tree.Add(audit.Hash(e.Hash))
		if (i+1)%every == 0 || i == len(order)-1 {
			w.sign(tree, at.Add(time.Duration(i)*time.Second))
		}
	}
}

func (w *world) sign(tree audit.Tree, at time.Time) {
	root, prev := tree.Root(), int64(0)
	note, err := audit.SignCheckpoint(w.log, tree.Size(), root)
	if err != nil {
		panic(err)
	}
	if n := len(w.checkpoints); n > 0 {
		prev = w.checkpoints[n-1].Size
	}
	w.checkpoints = append(w.checkpoints, audit.BundleCheckpoint{Size: tree.Size(), PrevSize: prev, Root: root[:], Note: note, At: audit.BundleTime(at)})
}

// worldOf returns a log with the interleaved events of some tickets, and a few service events.
func worldOf(stories ...*story) *world {
	w := &world{log: newSigner("gate/1"), calls: make(map[string]approvals.Ticket)}
	certificate, err := audit.Certify(w.log, public(signer))
	if err != nil {
		panic(err)
	}
	w.keys = []audit.BundleKey{{KeyID: signer.ID(), Certificate: certificate}}
	slices.SortFunc(stories, func(a, b *story) int { return cmp.Compare(a.ticket.ID, b.ticket.ID) })
	for _, s := range stories {
		for _, e := range s.entries {
			w.events = append(w.events, row(e))
		}
		w.calls[s.ticket.ID] = s.ticket
		w.tickets = append(w.tickets, ticketRow(s.ticket, s.entries[len(s.entries)-1].Hash))
	}
	head := audit.Genesis("config")
	for seq := range int64(3) {
		e, err := audit.SealRecord(audit.Record{Stream: "config", Seq: seq + 1, Prev: head, Type: "config.loaded", At: at}, map[string]any{"digest": "d"}, signer)
		if err != nil {
			panic(err)
		}
		head = e.Hash
		w.events = append(w.events, audit.BundleEvent{
			Stream: e.Stream, Seq: e.Seq, Type: e.Type, At: audit.BundleTime(e.At), Actor: e.Actor, Data: e.Data, Canon: e.Bytes,
			Prev: slices.Clone(e.Prev[:]), Hash: slices.Clone(e.Hash[:]), KeyID: e.KeyID, Signature: e.Signature,
		})
	}
	order := make([]*audit.BundleEvent, 0, len(w.events))
	for i := range w.events {
		order = append(order, &w.events[i])
	}
	slices.SortStableFunc(order, func(a, b *audit.BundleEvent) int { return cmp.Compare(a.Seq, b.Seq) })
	w.enter(order, 5)
	return w
}

// bundle exports the world and opens the result.
func (w *world) bundle(tb testing.TB) *audit.Bundle {
	tb.Helper()
	var out bytes.Buffer
	b := audit.NewBundleWriter(&out, at)
	w.write(tb, b)
	got, err := audit.ReadBundle(bytes.NewReader(out.Bytes()), int64(out.Len()))
	require.NoError(tb, err)
	return got
}

func (w *world) write(tb testing.TB, b *audit.BundleWriter) {
	tb.Helper()
	w.writeLog(tb, b)
	for _, t := range w.tickets {
		if call, ok := w.calls[t.ID]; ok {
			if t.Key = !call.Call.Key.IsZero(); t.Key {
				t.Contents = audit.ContentsOf(call)
			}
		}
		require.NoError(tb, b.Ticket(t))
	}
	for _, c := range w.checkpoints {
		require.NoError(tb, b.Checkpoint(c))
	}
	for _, k := range w.keys {
		require.NoError(tb, b.Key(k))
	}
	for _, c := range w.continued {
		require.NoError(tb, b.Continuation(c))
	}
	for _, a := range w.acknowledged {
		require.NoError(tb, b.Acknowledged(a))
	}
	m := audit.Manifest{MadeAt: at, To: int64(len(w.leaves))}
	if w.manifest != nil {
		m = *w.manifest
	}
	_, err := b.Close(m)
	require.NoError(tb, err)
}

// writeLog joins events and leaves as an export does.
func (w *world) writeLog(tb testing.TB, b *audit.BundleWriter) {
	tb.Helper()
	type name struct {
		stream string
		seq    int64
	}
	places, there := make(map[name]int64), make(map[name]bool)
	slices.SortStableFunc(w.leaves, func(a, b logged) int { return cmp.Compare(a.Index, b.Index) })
	for _, l := range w.leaves {
		places[name{l.Stream, l.Seq}] = l.Index
		require.NoError(tb, b.Leaf(l.Index, l.hash))
	}
	slices.SortStableFunc(w.events, func(a, b audit.BundleEvent) int {
		if ofA, ofB := strings.HasPrefix(a.Stream, audit.TicketPrefix), strings.HasPrefix(b.Stream, audit.TicketPrefix); ofA != ofB {
			return map[bool]int{true: -1, false: 1}[ofA]
		}
		return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Seq, b.Seq))
	})
	for _, e := range w.events {
		if i, ok := places[name{e.Stream, e.Seq}]; ok {
			e.Index = &i
		}
		there[name{e.Stream, e.Seq}] = true
		require.NoError(tb, b.Event(e))
	}
	for _, l := range w.leaves {
		if !there[name{l.Stream, l.Seq}] {
			require.NoError(tb, b.Unbound(l.BundleUnbound))
		}
	}
}

func (w *world) verify(tb testing.TB, c audit.VerifyConfig) audit.Report {
	tb.Helper()
	if c.Key.ID == "" {
		c.Key = public(w.log)
	}
	r, err := audit.VerifyBundle(tb.Context(), w.bundle(tb), c)
	require.NoError(tb, err)
	return r
}

// named starts a ticket whose id is derived from n.
func named(n byte) *story {
	s := &story{now: at}
	sub, plan := submission()
	sub.ID = approvals.TicketID(uuid.UUID{n})
	tr, err := approvals.Submit(sub, plan, directory, s.now)
	if err != nil {
		panic(err)
	}
	s.write(tr)
	return s
}

func TestIntactLogVerifies(t *testing.T) {
	t.Parallel()
	stories := []*story{named(1), named(2), named(3)}
	for _, s := range stories[:2] {
		s.approve("ana")
		s.approve("bo")
	}
	w := worldOf(stories...)
	r := w.verify(t, audit.VerifyConfig{})
	require.Empty(t, r.Findings)
	require.True(t, r.OK())
	require.Equal(t, int64(len(w.events)), r.Events)
	require.Equal(t, int64(len(w.events)), r.Signed)
	require.Zero(t, r.Open)
	require.Equal(t, int64(3), r.Tickets)
	require.Equal(t, int64(1), r.Streams)

	dir := t.TempDir()
	b, err := audit.NewBundleDirWriter(dir)
	require.NoError(t, err)
	w.write(t, b)
	opened, err := audit.OpenBundle(dir)
	require.NoError(t, err)
	again, err := audit.VerifyBundle(t.Context(), opened, audit.VerifyConfig{Key: public(w.log)})
	require.NoError(t, err)
	require.NoError(t, opened.Close())
	require.Equal(t, r, again, "as a directory")
}

// This verifies a bundle that was exported once, with the key that an auditor kept. Never regenerate it: auditors'
// copies do not change either.
func TestStoredEvidenceStillVerifies(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/bundle.key")
	require.NoError(t, err)
	key, err := audit.ParsePublicKey(strings.TrimSpace(string(text)))
	require.NoError(t, err)
	b, err := audit.OpenBundle("testdata/bundle.tar")
	require.NoError(t, err)
	r, err := audit.VerifyBundle(t.Context(), b, audit.VerifyConfig{Key: key})
	require.NoError(t, err)
	require.NoError(t, b.Close())
	require.Empty(t, r.Findings)
	require.Equal(t, []int64{15, 15, 2, 1, 3, 1}, []int64{r.Events, r.Signed, r.Tickets, r.Streams, r.Checkpoints, int64(len(r.Acknowledged))})
}

func TestDirectoryAndArchiveGiveTheSameReport(t *testing.T) {
	t.Parallel()
	w, forged := forgedWorld(t)
	w.acknowledged = []audit.BundleAcknowledged{acknowledge(t, w.events[forged], signer)}
	dir := t.TempDir()
	b, err := audit.NewBundleDirWriter(dir)
	require.NoError(t, err)
	w.write(t, b)
	opened, err := audit.OpenBundle(dir)
	require.NoError(t, err)
	unpacked, err := audit.VerifyBundle(t.Context(), opened, audit.VerifyConfig{Key: public(w.log)})
	require.NoError(t, err)
	require.NoError(t, opened.Close())
	require.Equal(t, w.verify(t, audit.VerifyConfig{}), unpacked)
	require.Len(t, unpacked.Acknowledged, 1)
}

// Random verbs on several tickets must give a log without findings.
func TestE2EGeneratedLogsVerify(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		var stories []*story
		for i := range rapid.IntRange(1, 3).Draw(rt, "tickets") {
			s := named(byte(i + 1))
			for range rapid.IntRange(0, 25).Draw(rt, "verbs") {
				s.now = s.now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, time.Minute, 20 * time.Minute}).Draw(rt, "later"))
				s.random(rt)
			}
			stories = append(stories, s)
		}
		if r := worldOf(stories...).verify(t, audit.VerifyConfig{}); !r.OK() {
			rt.Fatalf("%+v", r.Findings)
		}
	})
}
