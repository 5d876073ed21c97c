package audit

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// BundleWriter streams a bundle. It buffers one file of each kind, a few megabytes each. It is not safe for concurrent
// use.
type BundleWriter struct {
	put     func(name string, content []byte) error
	end     func() error
	parts   map[string]*part
	leaves  int64
	pruned  bool
	written Manifest
}

type part struct {
	number  int
	content bytes.Buffer
}

// NewBundleWriter writes a tar archive to w. at is the modification time of its files.
func NewBundleWriter(w io.Writer, at time.Time) *BundleWriter {
	archive := tar.NewWriter(w)
	put := func(name string, content []byte) error {
		header := &tar.Header{Name: name, Mode: 0o600, Size: int64(len(content)), ModTime: at.UTC().Truncate(time.Second), Format: tar.FormatPAX}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err := archive.Write(content)
		return err
	}
	return &BundleWriter{put: put, end: archive.Close, parts: make(map[string]*part)}
}

// NewBundleDirWriter writes a bundle's files into a directory, which must be empty or not exist.
func NewBundleDirWriter(dir string) (*BundleWriter, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		return nil, errors.Join(err, fmt.Errorf("%s is not empty", dir))
	}
	put := func(name string, content []byte) error {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		return os.WriteFile(path, content, 0o600)
	}
	return &BundleWriter{put: put, end: func() error { return nil }, parts: make(map[string]*part)}, nil
}

// Event adds a row of ticket_events or service_events. Add rows sorted by stream and number, tickets first.
func (w *BundleWriter) Event(e BundleEvent) error {
	w.written.Events++
	return w.line(eventsPart, e)
}

// Ticket adds a ticket's row. Add tickets sorted by ID.
func (w *BundleWriter) Ticket(t BundleTicket) error {
	w.written.Tickets++
	return w.line(ticketsPart, t)
}

// Checkpoint adds a checkpoint. Add checkpoints sorted by size.
func (w *BundleWriter) Checkpoint(c BundleCheckpoint) error {
	w.written.Checkpoints++
	return w.line(checkpointsPart, c)
}

// Key adds a certificate.
func (w *BundleWriter) Key(k BundleKey) error { return w.line(keysPart, k) }

// Continuation adds a continuation of the log under a new name. Add continuations in order.
func (w *BundleWriter) Continuation(c BundleContinuation) error { return w.line(continuedPart, c) }

// Unbound adds an entry of the log that has no event.
func (w *BundleWriter) Unbound(u BundleUnbound) error { return w.line(unboundPart, u) }

// Acknowledged adds an operator's acknowledgement of an invalid event.
func (w *BundleWriter) Acknowledged(a BundleAcknowledged) error { return w.line(acknowledgedPart, a) }

// maxHole bounds how many consecutive entries may be missing from the log in the database. The writer fills the gap
// with zeros, which match no event.
const maxHole = 1 << 20

// Leaf adds the hash of a log entry. Add leaves sorted by index.
func (w *BundleWriter) Leaf(index int64, hash []byte) error {
	if index < w.leaves || index-w.leaves > maxHole || len(hash) != len(Hash{}) {
		return fmt.Errorf("entry %d cannot follow entry %d of the log", index, w.leaves-1)
	}
	for ; w.leaves < index; w.leaves++ {
		if err := w.add(leavesPart, "bin", make([]byte, len(Hash{})), leavesPerPart*len(Hash{})); err != nil {
			return err
		}
	}
	w.leaves++
	return w.add(leavesPart, "bin", hash, leavesPerPart*len(Hash{}))
}

func (w *BundleWriter) line(kind string, v any) error {
	line, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("write %s of a bundle: %w", kind, err)
	}
	return w.add(kind, "ndjson", append(line, '\n'), partBytes)
}

// add appends to the current file of a part, and writes the file once it reaches size.
func (w *BundleWriter) add(kind, ext string, content []byte, size int) error {
	p := w.parts[kind]
	if p == nil {
		p = &part{}
		w.parts[kind] = p
	}
	p.content.Write(content)
	if p.content.Len() < size {
		return nil
	}
	return w.flush(kind, ext)
}

func (w *BundleWriter) flush(kind, ext string) error {
	p := w.parts[kind]
	if p == nil || p.content.Len() == 0 {
		return nil
	}
	p.number++
	if err := w.put(fmt.Sprintf("%s/%08d.%s", kind, p.number, ext), p.content.Bytes()); err != nil {
		return fmt.Errorf("write a bundle: %w", err)
	}
	p.content.Reset()
	return nil
}

// Close flushes the remaining files and writes the manifest m, after filling in its counts.
func (w *BundleWriter) Close(m Manifest) (Manifest, error) {
	for _, kind := range parts {
		ext := "ndjson"
		if kind == leavesPart {
			ext = "bin"
		}
		if err := w.flush(kind, ext); err != nil {
			return m, err
		}
	}
	m.Format, m.Leaves, m.Views, m.Allowances = bundleFormat, w.leaves, w.written.Views, w.written.Allowances
	m.ApprovalsView, m.OutcomesView, m.PeopleView = w.written.ApprovalsView, w.written.OutcomesView, w.written.PeopleView
	m.HistoryViews, m.CallsView, m.WaitColumns = w.written.HistoryViews, w.written.CallsView, w.written.WaitColumns
	m.EffectsView, m.RecordsView, m.MoreRecordsView = w.written.EffectsView, w.written.RecordsView, w.written.MoreRecordsView
	if w.pruned {
		m.Format = prunedFormat
	}
	m.Events, m.Tickets, m.Checkpoints = w.written.Events, w.written.Tickets, w.written.Checkpoints
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return m, fmt.Errorf("write the manifest of a bundle: %w", err)
	}
	return m, errors.Join(w.put(manifestFile, append(text, '\n')), w.end())
}
