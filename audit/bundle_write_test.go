package audit_test

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

// filesIn reads an archive. It requires that every file is private and has the export's time.
func filesIn(t *testing.T, archive io.Reader) files {
	t.Helper()
	f := files{}
	for r := tar.NewReader(archive); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return f
		}
		require.NoError(t, err)
		require.EqualValues(t, 0o600, header.Mode)
		require.Equal(t, at.Truncate(time.Second), header.ModTime.UTC())
		content := make([]byte, header.Size)
		must(io.ReadFull(r, content))
		f[header.Name] = string(content)
	}
}

func TestABundleIsWrittenInTheDocumentedFormat(t *testing.T) {
	t.Parallel()
	e := evidenceOfTickets(named(1))
	e.leaves = append(e.leaves, audit.Hash{}, audit.Hash{})
	e.log(streamOf("a", signer)...)
	e.continueAs("gate/2", e.checkpoint(1))
	e.unbound, e.acknowledged = []audit.BundleUnbound{{Index: 1}}, []audit.BundleAcknowledged{{Canon: []byte("x")}}
	var out bytes.Buffer
	w := audit.NewBundleWriter(&out, at)
	require.NoError(t, errors.Join(
		w.Event(e.events[0]), w.Event(e.events[1]), w.Ticket(e.tickets[0]), w.Leaf(0, e.leaves[0][:]), w.Leaf(3, e.leaves[3][:]),
		w.Checkpoint(e.checkpoints[0]), w.Key(e.keys[0]), w.Continuation(e.continued[0]), w.Unbound(e.unbound[0]), w.Acknowledged(e.acknowledged[0]),
	))
	m := must(w.Close(audit.Manifest{MadeAt: at, To: 4}))
	require.Equal(t, audit.Manifest{Format: "countersign-evidence/v1", MadeAt: at, To: 4, Events: 2, Tickets: 1, Leaves: 4, Checkpoints: 1}, m)
	want := e.files()
	want["manifest.json"] = string(must(json.MarshalIndent(m, "", "  "))) + "\n"
	require.Equal(t, want, filesIn(t, &out))
}

func TestBundleFilesAreSplitBySize(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	w := audit.NewBundleWriter(&out, at)
	long := audit.BundleKey{KeyID: padded("", 4<<20-len(ndjson(audit.BundleKey{})))}
	require.NoError(t, w.Key(long))
	require.Greater(t, out.Len(), 4<<20, "it is not held in memory")
	require.NoError(t, w.Leaf(1<<16-2, make([]byte, 32)))
	require.NoError(t, w.Leaf(1<<16, make([]byte, 32)))
	must(w.Close(audit.Manifest{}))
	sizes := make(map[string]int)
	for name, content := range filesIn(t, &out) {
		sizes[name] = len(content)
	}
	delete(sizes, "manifest.json")
	require.Equal(t, map[string]int{"keys/00000001.ndjson": 4 << 20, "leaves/00000001.bin": 32 << 16, "leaves/00000002.bin": 32}, sizes)
}

// smallDisk accepts room bytes.
type smallDisk struct{ room int }

func (d *smallDisk) Write(p []byte) (int, error) {
	if d.room -= len(p); d.room < 0 {
		return 0, errDisk
	}
	return len(p), nil
}

func TestLeavesMustBeInOrderWithBoundedGaps(t *testing.T) {
	t.Parallel()
	w, hash := audit.NewBundleWriter(&smallDisk{}, at), make([]byte, 32)
	require.NoError(t, w.Leaf(4, hash))
	require.EqualError(t, w.Leaf(4, hash), "entry 4 cannot follow entry 4 of the log")
	require.EqualError(t, w.Leaf(5, hash[1:]), "entry 5 cannot follow entry 4 of the log")
	require.EqualError(t, w.Leaf(6+1<<20, hash), "entry 1048582 cannot follow entry 4 of the log")
	require.ErrorIs(t, w.Leaf(5+1<<20, hash), errDisk, "the largest hole is written")
}

func TestFullDiskFailsTheExportAtAnyPoint(t *testing.T) {
	t.Parallel()
	for blocks := range 8 { // three files of two blocks, and two that end the archive
		w := audit.NewBundleWriter(&smallDisk{512 * blocks}, at)
		require.NoError(t, errors.Join(w.Key(audit.BundleKey{}), w.Leaf(0, make([]byte, 32))))
		_, err := w.Close(audit.Manifest{})
		require.ErrorIs(t, err, errDisk, blocks)
	}
	w := audit.NewBundleWriter(&smallDisk{512}, at)
	require.ErrorIs(t, w.Leaf(1<<16-1, make([]byte, 32)), errDisk, "as soon as a file is full")
}

func TestRowsAreRefusedOnAFullDisk(t *testing.T) {
	t.Parallel()
	long := padded("", 4<<20)
	w := audit.NewBundleWriter(&smallDisk{}, at)
	require.ErrorIs(t, w.Ticket(audit.BundleTicket{ID: long}), errDisk)
	require.ErrorIs(t, w.Checkpoint(audit.BundleCheckpoint{Note: long}), errDisk)
	require.ErrorIs(t, w.Key(audit.BundleKey{KeyID: long}), errDisk)
	require.ErrorIs(t, w.Continuation(audit.BundleContinuation{Note: long}), errDisk)
	require.ErrorIs(t, w.Unbound(audit.BundleUnbound{Stream: long}), errDisk)
	require.ErrorIs(t, w.Acknowledged(audit.BundleAcknowledged{Canon: make([]byte, 3<<20)}), errDisk)
}

// unwritable is a time that JSON cannot encode.
var unwritable = at.AddDate(10_000, 0, 0)

func TestInvalidJSONIsNotExported(t *testing.T) {
	t.Parallel()
	w := audit.NewBundleWriter(io.Discard, at)
	require.ErrorContains(t, w.Event(audit.BundleEvent{Data: []byte("{")}), "write events of a bundle")
	_, err := w.Close(audit.Manifest{MadeAt: unwritable})
	require.ErrorContains(t, err, "write the manifest of a bundle")
}

func TestIncompleteDirectoryGetsNoManifest(t *testing.T) {
	t.Parallel()
	for obstacle, op := range map[string]string{"keys": "mkdir", "leaves/00000001.bin/x": "open"} {
		dir := t.TempDir()
		w := must(audit.NewBundleDirWriter(dir))
		require.NoError(t, os.CopyFS(dir, os.DirFS(files{obstacle: ""}.unpacked(t))))
		require.NoError(t, errors.Join(w.Key(audit.BundleKey{}), w.Leaf(0, make([]byte, 32))))
		_, err := w.Close(audit.Manifest{})
		require.ErrorContains(t, err, "write a bundle: "+op)
		require.NoFileExists(t, filepath.Join(dir, "manifest.json"))
	}
}

func TestBundleDirectoryMustBeEmptyAndIsPrivate(t *testing.T) {
	t.Parallel()
	dir := files{"file": ""}.unpacked(t)
	_, err := audit.NewBundleDirWriter(dir)
	require.EqualError(t, err, dir+" is not empty")
	_, err = audit.NewBundleDirWriter(filepath.Join(dir, "file"))
	require.ErrorContains(t, err, "mkdir")

	w := must(audit.NewBundleDirWriter(filepath.Join(dir, "new")))
	require.NoError(t, w.Key(audit.BundleKey{}))
	must(w.Close(audit.Manifest{}))
	for name, mode := range map[string]fs.FileMode{"new": 0o700, "new/keys": 0o700, "new/keys/00000001.ndjson": 0o600} {
		require.Equal(t, mode, must(os.Stat(filepath.Join(dir, name))).Mode().Perm(), name)
	}
}
