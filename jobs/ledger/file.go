package ledger

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"countersign/audit"
	"countersign/internal/fileowner"
	"countersign/internal/text/lenient"
)

// tailBytes is how much of the file's end is read back. It holds hundreds of checkpoints.
const tailBytes = 256 << 10

// File appends checkpoints to a file, so `tail -n 5` shows the last one. Put it where the database's administrators
// cannot write.
type File struct {
	path   string
	former []string
	mu     sync.Mutex
}

// NewFile returns a File. The first checkpoint creates the file on disk. The former files are only read.
func NewFile(path string, former ...string) *File { return &File{path: path, former: former} }

// Name identifies the file in the record of publications. It includes the host, because the same path is a different
// file on another machine.
func (f *File) Name() string {
	host, _ := os.Hostname()
	return "file " + f.path + " on " + host
}

// Publish appends a checkpoint and syncs it to disk.
func (f *File) Publish(_ context.Context, note string) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, missing := os.Stat(f.path)
	if missing != nil {
		_ = fileowner.MkdirAll(filepath.Dir(f.path), 0o755, "") // checkpoints are public; OpenFile reports a failure
	}
	file, err := os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_RDWR, 0o644) //nolint:gosec // checkpoints are public
	if err != nil {
		return fmt.Errorf("publish a checkpoint: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if missing != nil {
		fileowner.Inherit(f.path)
	}
	if torn(file) {
		note = "\n" + note
	}
	if _, err := file.WriteString(note); err != nil {
		return fmt.Errorf("publish a checkpoint: %w", err)
	}
	if err := file.Sync(); err != nil {
		return fmt.Errorf("publish a checkpoint: %w", err)
	}
	if missing != nil {
		return syncDir(filepath.Dir(f.path))
	}
	return nil
}

// torn reports whether the last write was cut off.
func torn(file *os.File) bool {
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return false
	}
	last := make([]byte, 1)
	_, err = file.ReadAt(last, info.Size()-1)
	return err != nil || last[0] != '\n'
}

// syncDir makes a new file's directory entry durable.
func syncDir(path string) error {
	dir, err := os.Open(path) //nolint:gosec // the directory of our own file
	if err != nil {
		return fmt.Errorf("publish a checkpoint: %w", err)
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Last returns the newest checkpoint that the log's key signed, under any of the log's names. ok is false if the files
// are missing or empty. A former file that cannot be read, or that belongs to another log, counts as missing.
func (f *File) Last(key audit.PublicKey) (c audit.Checkpoint, ok bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c, ok, err = lastIn(f.path, key); err != nil {
		return c, false, err
	}
	for _, path := range f.former {
		found, has, _ := lastIn(path, key)
		if has && newer(found, c) {
			c, ok = found, true
		}
	}
	return c, ok, nil
}

func lastIn(path string, key audit.PublicKey) (c audit.Checkpoint, ok bool, err error) {
	text, err := readTail(path)
	isEmpty := err == nil && text == ""
	if errors.Is(err, os.ErrNotExist) || isEmpty {
		return c, false, nil
	}
	if err != nil {
		return c, false, fmt.Errorf("read back what was published: %w", err)
	}
	all, err := audit.ReadCheckpoints(text, key)
	if err != nil {
		return c, false, fmt.Errorf("%s has no checkpoint signed by %s, or has one signed by another key: is it the file of another log?", path, key.ID)
	}
	for _, found := range all {
		if !ok || newer(found, c) {
			c, ok = found, true
		}
	}
	return c, ok, nil
}

// Adopt appends the newest checkpoints of another file, such as an auditor's, unless this file has a newer one. It fails if
// that file has none that the log's key signed.
func (f *File) Adopt(ctx context.Context, path string, key audit.PublicKey) error {
	text, err := readTail(path)
	if err != nil {
		return err
	}
	text = string(lenient.UTF8([]byte(text)))
	text = strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n")) + "\n" // as a mail may have left it
	theirs, err := audit.ReadCheckpoints(text, key)
	if err != nil {
		return fmt.Errorf("%s has no checkpoint signed by %s, or has one signed by another key", path, key.ID)
	}
	ours, has, _ := f.Last(key) // a checkpoint of a replaced key is older
	if has && !slices.ContainsFunc(theirs, func(c audit.Checkpoint) bool { return newer(c, ours) }) {
		return nil
	}
	return f.Publish(ctx, text)
}

// newer reports whether a covers more of the log than b.
func newer(a, b audit.Checkpoint) bool {
	if ga, gb := audit.Generation(a.Origin), audit.Generation(b.Origin); ga != gb {
		return ga > gb
	}
	return a.Size > b.Size
}

func readTail(path string) (string, error) {
	file, err := os.Open(path) //nolint:gosec // named by the configuration
	if err != nil {
		return "", err
	}
	defer file.Close() //nolint:errcheck // only read
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	from := max(0, info.Size()-tailBytes)
	b, err := io.ReadAll(io.NewSectionReader(file, from, tailBytes))
	if from == 0 {
		return string(b), err
	}
	_, whole, _ := strings.Cut(string(b), "\n") // the first line is incomplete
	return whole, err
}
