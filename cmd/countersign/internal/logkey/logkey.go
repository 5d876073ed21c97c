// Package logkey checks and replaces the key that signs the audit log's checkpoints.
package logkey

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"countersign/audit"
	"countersign/db/auditlog"
)

// Remedy says what to do about a configured key that is not the log's.
const Remedy = "Put back the key that signed last, or run countersign audit replace-key (docs/reference/recovery.md)"

// ErrOtherKey means that the configured key is not the log's.
var ErrOtherKey = errors.New("the configured checkpoint key has not signed the audit log's last checkpoint")

// WithFormer returns the log's key together with the keys that it has replaced.
func WithFormer(ctx context.Context, log *auditlog.Log, key audit.PublicKey) (audit.PublicKey, error) {
	notes, err := log.Continuations(ctx)
	return key.WithFormer(notes), err
}

// Check returns ErrOtherKey if key cannot continue the log in the database.
func Check(ctx context.Context, log *auditlog.Log, key audit.PublicKey) error {
	last, err := log.LastCheckpoint(ctx)
	if err != nil || last.Size == 0 {
		return err
	}
	if key, err = WithFormer(ctx, log, key); err != nil {
		return err
	}
	if _, err := audit.OpenAnyCheckpoint(last.Note, key); err != nil {
		return fmt.Errorf("%w. %s", ErrOtherKey, Remedy)
	}
	return nil
}

// CheckFile is Check without the database. It accepts a checkpoint file that is missing or ends with an incomplete
// checkpoint.
func CheckFile(path string, key audit.PublicKey) error {
	const checkpointLines = 5
	lines := strings.SplitAfter(tail(path), "\n")
	if len(lines) <= checkpointLines || lines[len(lines)-1] != "" {
		return nil
	}
	last := lines[len(lines)-1-checkpointLines:]
	if last[3] != "\n" || !strings.HasPrefix(last[4], "— ") {
		return nil
	}
	if _, err := audit.OpenAnyCheckpoint(strings.Join(last, ""), key); err != nil {
		return fmt.Errorf("%w in %s. %s", ErrOtherKey, path, Remedy)
	}
	return nil
}

// tail returns the end of a file, or "". The signer reports a file that cannot be read.
func tail(path string) string {
	const size = 4 << 10
	file, err := os.Open(path) //nolint:gosec // named by the configuration
	if err != nil {
		return ""
	}
	defer file.Close() //nolint:errcheck // only read
	info, err := file.Stat()
	if err != nil {
		return ""
	}
	text, _ := io.ReadAll(io.NewSectionReader(file, max(0, info.Size()-size), size))
	return string(text)
}
