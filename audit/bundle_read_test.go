package audit_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"countersign/audit"
)

var errDisk = errors.New("the disk has failed")

// badSector fails to read at one offset.
type badSector struct {
	io.ReaderAt
	at int64
}

func (b badSector) ReadAt(p []byte, at int64) (int, error) {
	if at == b.at {
		return 0, errDisk
	}
	return b.ReaderAt.ReadAt(p, at)
}

// failingAt returns the bundle on a disk that cannot read the file that starts with a text.
func (f files) failingAt(text string) *audit.Bundle {
	archive := f.packed()
	return must(audit.ReadBundle(badSector{bytes.NewReader(archive), int64(bytes.Index(archive, []byte(text)))}, int64(len(archive))))
}

func manifestOf(leaves int) string {
	return fmt.Sprintf(`{"format":"countersign-evidence/v1","leaves":%d}`, leaves)
}

func padded(text string, size int) string { return text + strings.Repeat(" ", size-len(text)) }

func TestIncompleteBundleIsRejected(t *testing.T) {
	t.Parallel()
	const manifest = "manifest.json"
	leaf := padded("", 32)
	for _, c := range []struct {
		archive []byte
		why     string
	}{
		{[]byte("no archive"), "unexpected EOF"},
		{files{}.packed(), "there is no manifest.json"},
		{files{}.packed(&tar.Header{Name: manifest, Typeflag: tar.TypeSymlink, Linkname: "x"}), "there is no manifest.json"},
		{files{manifest: manifestOf(0)}.packed(&tar.Header{Name: manifest}), `it has "manifest.json" twice`},
		{files{manifest: padded(manifestOf(0), 64<<10+1)}.packed(), "its manifest has 65537 bytes"},
		{files{manifest: "{"}.packed(), "its manifest: unexpected EOF"},
		{files{manifest: `{"format":"x"}`}.packed(), `its format is "x", not "countersign-evidence/v1"`},
		{files{manifest: manifestOf(1)}.packed(), "hashes of the log are missing"},
		{files{manifest: manifestOf(-1)}.packed(), "hashes of the log are missing"},
		{files{manifest: manifestOf(2), "leaves/1": leaf, "leaves/2": leaf}.packed(), "leaves/1 has 32 bytes"},
		{files{manifest: manifestOf(1), "leaves/1": leaf, "leaves/2": ""}.packed(), "leaves/2 has 0 bytes"},
	} {
		_, err := readArchive(c.archive)
		require.ErrorIs(t, err, audit.ErrBundle, c.why)
		require.EqualError(t, err, "not a complete evidence bundle: "+c.why)
	}
	require.NoError(t, must(readArchive(files{manifest: padded(manifestOf(0), 64<<10), "leaves.txt": "x"}.packed())).Close())
}

func TestOpenBundleReportsFileErrors(t *testing.T) {
	t.Parallel()
	dir := files{"file": "x", "flat/events": "x", "flat/manifest.json": manifestOf(0), "cut/events/1": "", "linked/manifest.json": manifestOf(1), "linked/leaves/2": ""}.unpacked(t)
	require.NoError(t, os.Symlink("nowhere", filepath.Join(dir, "linked", "leaves", "1")))
	for name, want := range map[string][]error{
		"nothing": {fs.ErrNotExist},
		"file":    {audit.ErrBundle},
		"flat":    {syscall.ENOTDIR},
		"cut":     {audit.ErrBundle, fs.ErrNotExist},
		"linked":  {audit.ErrBundle, fs.ErrNotExist},
	} {
		_, err := audit.OpenBundle(filepath.Join(dir, name))
		for _, cause := range want {
			require.ErrorIs(t, err, cause, name)
		}
	}
}

func TestClosingABundleClosesItsFiles(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"testdata/bundle.tar", plain(1).files().unpacked(t)} {
		b := must(audit.OpenBundle(name))
		require.NoError(t, b.Close())
		require.ErrorIs(t, b.Close(), fs.ErrClosed, name)
	}
}

func TestUnreadableFileIsNotTreatedAsEmpty(t *testing.T) {
	t.Parallel()
	e := plain(1)
	lost := padded("what the disk has lost", 32)
	for _, name := range []string{"keys/1", "continuations/1", "acknowledged/1", "checkpoints/0", "checkpoints/1", "leaves/00000001.bin", "events/1", "unbound/1"} {
		f := e.files()
		f[name] = lost
		_, err := audit.VerifyBundle(t.Context(), f.failingAt(lost), e.against)
		require.ErrorIs(t, err, errDisk, name)
		require.ErrorIs(t, err, audit.ErrBundle, name)
	}

	f := evidenceOfTickets(named(1)).files()
	f["tickets/0"] = lost
	require.Equal(t, findings{
		"bundle_unreadable: tickets: not a complete evidence bundle: the disk has failed", "ticket_edited T1: the ticket is missing, but its events exist",
	}, findingsOf(must(audit.VerifyBundle(t.Context(), f.failingAt(lost), e.against))))

	e.leaves = nil
	f = e.files()
	f["checkpoints/1"] = lost
	_, err := audit.VerifyBundle(t.Context(), f.failingAt(lost), e.against)
	require.ErrorIs(t, err, errDisk, "checkpoints beyond the log")

	dir := f.unpacked(t)
	b := must(audit.OpenBundle(dir))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "keys")))
	_, err = audit.VerifyBundle(t.Context(), b, e.against)
	require.ErrorIs(t, err, fs.ErrNotExist, "removed after the bundle was opened")
	require.NoError(t, b.Close())
}

func TestMalformedLineIsReportedAndSkipped(t *testing.T) {
	t.Parallel()
	e := evidenceOfTickets(named(1))
	for _, kind := range []string{"events", "tickets", "checkpoints", "keys", "continuations", "unbound", "acknowledged"} {
		f, class := e.files(), "bundle_unreadable"
		if kind == "checkpoints" {
			class = "checkpoint_invalid @0..0"
		}
		f[kind+"/0"] = "\n" + `{"more":1}` // the last line of a file needs no newline
		require.Equal(t, findings{
			class + ": " + kind + ": unexpected end of JSON input",
			class + ": " + kind + ": a line has an unknown or duplicate key",
		}, findingsOf(f.verify(t, e.against)))
	}
}

func TestLongLinesAndWhitespaceAreAccepted(t *testing.T) {
	t.Parallel()
	e := plain(1)
	f := e.files()
	f["keys/00000001.ndjson"] = padded("{", 300<<10) + f["keys/00000001.ndjson"][1:]
	require.Empty(t, findingsOf(f.verify(t, e.against)))
}

func TestE2ELineLengthIsBounded(t *testing.T) {
	t.Parallel()
	dir := files{"manifest.json": manifestOf(0), "keys/1": ""}.unpacked(t)
	require.NoError(t, os.Truncate(filepath.Join(dir, "keys", "1"), 48<<20+1))
	_, err := audit.VerifyBundle(t.Context(), must(audit.OpenBundle(dir)), audit.VerifyConfig{Key: public(gate)})
	require.EqualError(t, err, "not a complete evidence bundle: a line is longer than 50331648 bytes")
}

func TestLongLogSpansFilesAndStopsOnCancel(t *testing.T) {
	t.Parallel()
	e := evidenceOf()
	e.leaves, e.manifest.Selection = make([]audit.Hash, 1<<16-1), "a day"
	e.log(streamOf("a", signer, signer)...)
	b := must(readArchive(e.files().packed()))
	require.Empty(t, findingsOf(must(audit.VerifyBundle(t.Context(), b, e.against))))

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r, err := audit.VerifyBundle(ctx, b, e.against)
	require.ErrorIs(t, err, context.Canceled)
	require.Zero(t, r.Signed, "it did not get to the checkpoint")
}

func TestCancelDuringEventsReturnsAnError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := files{"manifest.json": manifestOf(0), "events/1": strings.Repeat(padded("x", 128<<10)+"\n", 8)}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r, err := audit.VerifyBundle(ctx, must(readArchive(f.packed())), audit.VerifyConfig{Key: public(gate), Workers: 1, Progress: func(int64) {
			synctest.Wait() // until the reader has stopped reading ahead
			cancel()
		}})
		require.ErrorIs(t, err, context.Canceled)
		require.Less(t, r.Events, int64(8))
	})
}
