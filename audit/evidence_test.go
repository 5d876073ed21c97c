package audit_test

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
)

// evidence is a bundle, line by line, in the documented format. Unlike a world, it is not sorted or joined, so it can
// hold what no export would.
type evidence struct {
	manifest     audit.Manifest
	events       []audit.BundleEvent
	tickets      []audit.BundleTicket
	leaves       []audit.Hash
	checkpoints  []audit.BundleCheckpoint
	keys         []audit.BundleKey
	continued    []audit.BundleContinuation
	unbound      []audit.BundleUnbound
	acknowledged []audit.BundleAcknowledged
	// against is the auditor's own evidence.
	against audit.VerifyConfig
}

// gate is the key of the log, which has certified signer.
var (
	gate      = newSigner("gate/1")
	certified = must(audit.Certify(gate, public(signer)))
)

func must[V any](v V, err error) V {
	if err != nil {
		panic(err)
	}
	return v
}

// evidenceOf puts the events in the log and the bundle in the given order, under one checkpoint.
func evidenceOf(events ...audit.BundleEvent) *evidence {
	e := &evidence{
		keys:    []audit.BundleKey{{KeyID: signer.ID(), Certificate: certified}},
		against: audit.VerifyConfig{Key: public(gate)},
	}
	e.log(events...)
	return e
}

// evidenceOfTickets returns the events and rows of some tickets.
func evidenceOfTickets(stories ...*story) *evidence {
	e := evidenceOf()
	var events []audit.BundleEvent
	for _, s := range stories {
		for _, entry := range s.entries {
			events = append(events, row(entry))
		}
		e.tickets = append(e.tickets, ticketRow(s.ticket, s.entries[len(s.entries)-1].Hash))
	}
	e.log(events...)
	return e
}

// log appends events, and replaces the checkpoints with one over the whole log.
func (e *evidence) log(events ...audit.BundleEvent) {
	for _, event := range events {
		event.Index = new(int64(len(e.leaves)))
		e.events, e.leaves = append(e.events, event), append(e.leaves, audit.Hash(event.Hash))
	}
	if len(e.leaves) > 0 {
		e.signAt(int64(len(e.leaves)))
	}
}

// swapFirst swaps the log positions of the first event and another, and signs the result.
func (e *evidence) swapFirst(j int) {
	e.leaves[0], e.leaves[j] = e.leaves[j], e.leaves[0]
	e.events[0].Index, e.events[j].Index = e.events[j].Index, e.events[0].Index
	e.log()
}

// signAt replaces the checkpoints by those of some sizes.
func (e *evidence) signAt(sizes ...int64) {
	e.checkpoints = nil
	for _, size := range sizes {
		e.signAs("gate/1", size)
	}
}

func (e *evidence) signAs(origin string, size int64) {
	root := e.checkpoint(size).Root
	c := audit.BundleCheckpoint{Size: size, Root: root[:], Note: must(audit.SignCheckpoint(must(gate.Named(origin)), size, root)), At: audit.BundleTime(at)}
	if n := len(e.checkpoints); n > 0 {
		c.PrevSize = e.checkpoints[n-1].Size
	}
	e.checkpoints = append(e.checkpoints, c)
}

func (e *evidence) checkpoint(size int64) audit.Checkpoint {
	var tree audit.Tree
	for _, leaf := range e.leaves[:size] {
		tree.Add(leaf)
	}
	return audit.Checkpoint{Origin: "gate/1", Size: size, Root: tree.Root()}
}

func (e *evidence) continueAs(origin string, known audit.Checkpoint) {
	text := must(audit.SignContinuation(gate, audit.Continuation{Origin: origin, Known: known, By: "ana", Reason: "a backup"}))
	e.continued = append(e.continued, audit.BundleContinuation{Origin: origin, Note: text})
}

// keep gives the auditor receipts of some events.
func (e *evidence) keep(events ...int) {
	for _, i := range events {
		e.against.Kept = append(e.against.Kept, audit.Kept{Stream: e.events[i].Stream, Seq: e.events[i].Seq, Hash: audit.Hash(e.events[i].Hash)})
	}
}

// recordRow returns any record as a row. Without a signer it has the old unsigned format.
func recordRow(r audit.Record, by *audit.Signer) audit.BundleEvent {
	var signature []byte
	if r.At = at; by != nil {
		r.KeyID = by.ID()
		signature = by.Sign(r.Canon())
	}
	hash := audit.Leaf(r.Canon())
	return audit.BundleEvent{
		Stream: r.Stream, Seq: r.Seq, Type: r.Type, At: audit.BundleTime(r.At), Data: r.Data, Canon: r.Canon(),
		Prev: r.Prev[:], Hash: hash[:], KeyID: r.KeyID, Signature: signature,
	}
}

// opening is the first event of a stream.
func opening(stream, typ, data string, by *audit.Signer) audit.BundleEvent {
	return recordRow(audit.Record{Stream: stream, Seq: 1, Prev: audit.Genesis(stream), Type: typ, Data: []byte(data)}, by)
}

// streamOf is a stream of the service with an event for each signer.
func streamOf(name string, by ...*audit.Signer) (out []audit.BundleEvent) {
	head := audit.Genesis(name)
	for i, s := range by {
		out = append(out, recordRow(audit.Record{Stream: name, Seq: int64(i + 1), Prev: head, Type: "noted", Data: []byte("{}")}, s))
		head = audit.Hash(out[i].Hash)
	}
	return out
}

// plain returns evidence with n signed events in the stream a.
func plain(n int) *evidence {
	return evidenceOf(streamOf("a", slices.Repeat([]*audit.Signer{signer}, n)...)...)
}

// files holds a bundle's files by name.
type files map[string]string

func ndjson[V any](rows ...V) string {
	var out []byte
	for _, r := range rows {
		out = append(append(out, must(json.Marshal(r))...), '\n')
	}
	return string(out)
}

func (e *evidence) files() files {
	m := e.manifest
	m.Format, m.Leaves = "countersign-evidence/v1", int64(len(e.leaves))
	f := files{
		"manifest.json":                 ndjson(m),
		"events/00000001.ndjson":        ndjson(e.events...),
		"tickets/00000001.ndjson":       ndjson(e.tickets...),
		"checkpoints/00000001.ndjson":   ndjson(e.checkpoints...),
		"keys/00000001.ndjson":          ndjson(e.keys...),
		"continuations/00000001.ndjson": ndjson(e.continued...),
		"unbound/00000001.ndjson":       ndjson(e.unbound...),
		"acknowledged/00000001.ndjson":  ndjson(e.acknowledged...),
	}
	for i, leaves := range slices.Collect(slices.Chunk(e.leaves, 1<<16)) {
		b := make([]byte, 0, 32*len(leaves))
		for _, leaf := range leaves {
			b = append(b, leaf[:]...)
		}
		f[fmt.Sprintf("leaves/%08d.bin", i+1)] = string(b)
	}
	maps.DeleteFunc(f, func(_, content string) bool { return content == "" })
	return f
}

// packed returns a tar archive of the files in reverse order of name, with further empty entries.
func (f files) packed(more ...*tar.Header) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(f))) {
		must(w, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(f[name]))}))
		must(io.WriteString(w, f[name]))
	}
	for _, header := range more {
		must(w, w.WriteHeader(header))
	}
	return must(&out, w.Close()).Bytes()
}

func (f files) unpacked(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, content := range f {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	return dir
}

func readArchive(archive []byte) (*audit.Bundle, error) {
	return audit.ReadBundle(bytes.NewReader(archive), int64(len(archive)))
}

func (f files) verify(t *testing.T, c audit.VerifyConfig) audit.Report {
	t.Helper()
	r, err := audit.VerifyBundle(t.Context(), must(readArchive(f.packed())), c)
	require.NoError(t, err)
	return r
}

func (e *evidence) verify(t *testing.T) audit.Report {
	t.Helper()
	return e.files().verify(t, e.against)
}

// findings have the form "class stream#seq @entry..until: detail", without absent parts. The ticket of named(1) is T1.
type findings []string

var shortIDs = strings.NewReplacer(
	approvals.TicketID(uuid.UUID{1}), "T1", approvals.TicketID(uuid.UUID{2}), "T2", approvals.TicketID(uuid.UUID{3}), "T3",
	signer.ID(), "KEY",
)

func findingsOf(r audit.Report) (out findings) {
	for _, f := range r.Findings {
		text := strings.TrimSpace(string(f.Class) + " " + f.Stream)
		if f.Seq != 0 {
			text += fmt.Sprintf("#%d", f.Seq)
		}
		if f.Entry != nil {
			text += fmt.Sprintf(" @%d", *f.Entry)
		}
		if f.Until != nil {
			text += fmt.Sprintf("..%d", *f.Until)
		}
		out = append(out, shortIDs.Replace(text+": "+f.Detail))
	}
	return out
}

// tamperings maps names to an edit of the evidence and all findings that it causes.
type tamperings map[string]struct {
	do   func(*evidence)
	want findings
}

func (all tamperings) try(t *testing.T, fresh func() *evidence) {
	t.Helper()
	for name, c := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := fresh()
			c.do(e)
			require.Equal(t, c.want, findingsOf(e.verify(t)))
		})
	}
}

// approvedStory is a ticket with five events: created, decided, stage_completed, decided, approved.
func approvedStory() *story {
	s := named(1)
	s.approve("ana")
	s.approve("bo")
	return s
}
