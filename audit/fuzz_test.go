package audit_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// immudb CVE-2022-36111: a client verified the chain between two entries and the tree at both ends, but not that the
// entries between them were in the tree. Here the middle of a trail is replaced with consistent events that a certified
// key signed. Everything else is unchanged.
func TestImmudbCVE202236111MiddleOfAChainIsCheckedAgainstTheTree(t *testing.T) {
	t.Parallel()
	s := whole(t)
	w := worldOf(s, named(1))
	a := &attacker{world: w}
	log := slices.Clone(w.leaves)
	first := slices.IndexFunc(w.events, func(e audit.BundleEvent) bool { return e.Stream == s.ticket.ID && e.Seq == 3 })
	a.rewrite(first, true, signer, func(e *approvals.Event) { e.Actor.Ref = "another" })
	w.leaves = log
	r := w.verify(t, audit.VerifyConfig{})
	require.Equal(t, audit.ClassLeaf, r.Findings[0].Class)
	require.Equal(t, s.ticket.ID, r.Findings[0].Stream)
	require.Equal(t, int64(3), r.Findings[0].Seq)
	require.Equal(t, int64(4), r.Counts[audit.ClassLeaf], "each of those that are not what the tree has")
}

// immudb CVE-2022-39199: a client trusted the identity that the server reported. Here the bundle is consistent under
// another key with the same name, which the bundle supplies.
func TestImmudbCVE202239199LogKeyIsNeverTakenFromTheBundle(t *testing.T) {
	t.Parallel()
	ours, theirs := worldOf(named(1)), worldOf(named(1))
	require.Equal(t, ours.log.Name(), theirs.log.Name())
	require.True(t, theirs.verify(t, audit.VerifyConfig{}).OK(), "in order under their own key")
	r := theirs.verify(t, audit.VerifyConfig{Key: public(ours.log)})
	require.False(t, r.OK())
	require.Zero(t, r.Signed)
	require.Equal(t, r.Events, r.Counts[audit.ClassSignature], "an uncertified key signs nothing")
	require.Equal(t, int64(1), r.Counts[audit.ClassCertificate])
	require.Equal(t, int64(len(theirs.checkpoints)), r.Counts[audit.ClassCheckpoint])
}

// bytesOf is a small bundle.
func bytesOf(tb testing.TB, w *world) []byte {
	tb.Helper()
	var out bytes.Buffer
	w.write(tb, audit.NewBundleWriter(&out, at))
	return out.Bytes()
}

// FuzzBundle reads any bytes as a bundle. Only the original log may verify.
func FuzzBundle(f *testing.F) {
	w := worldOf(named(1))
	whole := bytesOf(f, w)
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Add([]byte("no archive"))
	events := int64(len(w.events))
	f.Fuzz(func(t *testing.T, raw []byte) {
		b, err := audit.ReadBundle(bytes.NewReader(raw), int64(len(raw)))
		if err != nil {
			return
		}
		r, err := audit.VerifyBundle(t.Context(), b, audit.VerifyConfig{Key: public(w.log), Workers: 1})
		if err == nil && r.OK() && r.Signed > events {
			t.Fatalf("more was signed than there is: %+v", r)
		}
	})
}

// FuzzBundleLine adds any line to an otherwise intact log.
func FuzzBundleLine(f *testing.F) {
	w := worldOf(named(1))
	for kind, line := range []any{w.events[0], w.tickets[0], w.checkpoints[0], w.keys[0], audit.BundleUnbound{Index: 1, Stream: "x", Seq: 2}, audit.BundleContinuation{}} {
		text, err := json.Marshal(line)
		require.NoError(f, err)
		f.Add(uint8(kind), text)
	}
	f.Fuzz(func(t *testing.T, kind uint8, line []byte) {
		var out bytes.Buffer
		b := audit.NewBundleWriter(&out, at)
		var err error
		switch kind % 6 {
		case 0:
			err = add(line, b.Event)
		case 1:
			err = add(line, b.Ticket)
		case 2:
			err = add(line, b.Checkpoint)
		case 3:
			err = add(line, b.Key)
		case 4:
			err = add(line, b.Unbound)
		case 5:
			err = add(line, b.Continuation)
		}
		if err != nil {
			return
		}
		w.write(t, b)
		bundle, err := audit.ReadBundle(bytes.NewReader(out.Bytes()), int64(out.Len()))
		require.NoError(t, err)
		_, err = audit.VerifyBundle(t.Context(), bundle, audit.VerifyConfig{Key: public(w.log), Workers: 1})
		require.NoError(t, err)
	})
}

func add[V any](line []byte, to func(V) error) error {
	var v V
	if err := json.Unmarshal(line, &v); err != nil {
		return err
	}
	return to(v)
}

// FuzzSignedNonsense signs events that no verb writes with a certified key. The replay must finish and report them.
func FuzzSignedNonsense(f *testing.F) {
	for i, typ := range approvals.EventTypes() {
		f.Add(string(typ), string(approvals.States()[i%len(approvals.States())]), []byte(`{}`))
	}
	f.Add("ticket.escalated", "pending", []byte(`{"stage":7,"number":-1}`))
	f.Add("ticket.stage_completed", "pending", []byte(`{"stage":-5}`))
	f.Add("ticket.tightened", "pending", []byte(`{"stage":1,"amendment":{"round":1}}`))
	f.Fuzz(func(t *testing.T, typ, state string, data []byte) {
		s := named(1)
		e := approvals.Event{TicketID: s.ticket.ID, Seq: s.ticket.Version + 1, Type: approvals.EventType(typ), At: at, State: approvals.State(state)}
		if json.Unmarshal(data, &e.Data) != nil {
			return
		}
		for range 2 { // the second event is applied to the result of the first
			entry, err := audit.Seal(e, s.entries[len(s.entries)-1].Hash, signer)
			if err != nil {
				return
			}
			s.entries = append(s.entries, entry)
			e.Seq++
		}
		s.ticket.Version = e.Seq - 1
		worldOf(s).verify(t, audit.VerifyConfig{Workers: 1})
	})
}

// FuzzNotes reads anything as a checkpoint, a certificate or a continuation.
func FuzzNotes(f *testing.F) {
	log, event := newSigner("gate/1"), newSigner("gate/1/events")
	checkpoint, err := audit.SignCheckpoint(log, 7, audit.Hash{1})
	require.NoError(f, err)
	certificate, err := audit.Certify(log, public(event))
	require.NoError(f, err)
	continuation, err := audit.SignContinuation(log, audit.Continuation{Origin: "gate/2", Known: audit.Checkpoint{Origin: "gate/1", Size: 7}, By: "ana", Reason: "restored"})
	require.NoError(f, err)
	for _, text := range []string{checkpoint, certificate, continuation, checkpoint + checkpoint, ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := audit.OpenCheckpoint(text, public(log)); err == nil {
			require.Equal(t, audit.Checkpoint{Origin: "gate/1", Size: 7, Root: audit.Hash{1}}, c, "nothing else was signed")
		}
		if key, err := audit.OpenCertificate(text, public(log)); err == nil {
			require.Equal(t, event.ID(), key.ID)
		}
		if c, err := audit.OpenContinuation(text, public(log)); err == nil {
			require.Equal(t, "gate/2", c.Origin)
		}
		if all, err := audit.ReadCheckpoints(text, public(log)); err == nil {
			require.NotEmpty(t, all)
		} else {
			require.ErrorIs(t, err, audit.ErrCheckpoint)
		}
	})
}

// FuzzReceipt reads any bytes as a receipt or a receipt document. Only the signed receipt may verify.
func FuzzReceipt(f *testing.F) {
	log, event := newSigner("gate/1"), newSigner("gate/1/events")
	certificate, err := audit.Certify(log, public(event))
	require.NoError(f, err)
	ticket, e := executed(2)
	made := audit.NewReceipt(ticket, e, leafOf(3))
	text, err := made.Sign(event, certificate)
	require.NoError(f, err)
	note, err := audit.SignCheckpoint(log, 1, leafOf(3))
	require.NoError(f, err)
	document, err := json.Marshal(audit.ReceiptDocument{Receipt: text, Proof: audit.NewReceiptProof(0, nil, note)})
	require.NoError(f, err)
	parts := strings.Split(text, ".")
	for _, seed := range []string{
		text, string(document), text + "\n", parts[0] + "." + parts[1], parts[0] + ".." + parts[2], parts[1] + "." + parts[0] + "." + parts[2],
		strings.Replace(string(document), `"leaf_index":0`, `"leaf_index":-1`, 1), `{"receipt":""}`, `{"receipt":"..","proof":{}}`, "", "{",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		got, err := audit.VerifyReceipt(raw, public(log))
		if err != nil {
			require.ErrorIs(t, err, audit.ErrReceipt)
			return
		}
		require.Equal(t, event.ID(), got.SignedBy)
		got.Proven, got.SignedBy = nil, ""
		require.Equal(t, made, got)
	})
}

// FuzzTiles reads anything as the tiles of a tree.
func FuzzTiles(f *testing.F) {
	f.Add(int64(3), bytes.Repeat([]byte{1}, 96))
	f.Add(int64(-1), []byte{})
	f.Add(int64(1)<<62, bytes.Repeat([]byte{1}, 8192))
	f.Fuzz(func(t *testing.T, size int64, hashes []byte) {
		read := func(ids []audit.TileID) (out []audit.Tile, err error) {
			for _, id := range ids {
				out = append(out, audit.Tile{TileID: id, Hashes: hashes})
			}
			return out, nil
		}
		if edge, err := audit.ReadEdge(size, read); err == nil {
			edge.Root()
		} else if !errors.Is(err, audit.ErrTree) {
			t.Fatal(err)
		}
	})
}
