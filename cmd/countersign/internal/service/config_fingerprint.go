package service

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"countersign/cmd/countersign/internal/envfile"
)

// fingerprint is a digest of the contents of a configuration's files.
type fingerprint [sha256.Size]byte

// maxWatched bounds the bytes read per file. Package policy has a much lower limit.
const maxWatched = 16 << 20

// fingerprintOf digests a configuration file or directory and its secret files. An unreadable file contributes its
// error.
func fingerprintOf(path string, secrets ...string) fingerprint {
	h := sha256.New()
	for _, secret := range secrets {
		digestFile(h, secret)
	}
	entries, err := os.ReadDir(path)
	if err != nil { // not a directory, or unreadable
		digestFile(h, path)
		return fingerprint(h.Sum(nil))
	}
	for _, e := range entries { // sorted by name
		if ext := strings.ToLower(filepath.Ext(e.Name())); ext == ".yaml" || ext == ".yml" {
			digestFile(h, filepath.Join(path, e.Name()))
		}
	}
	return fingerprint(h.Sum(nil))
}

// digestFile writes a file's name, length, read error and content. Of a file that it may not read, it writes the time.
func digestFile(w io.Writer, path string) {
	content, err := readWatched(path)
	_, _ = fmt.Fprintf(w, "%q %d %v\n", path, len(content), err)
	_, _ = w.Write(content)
	if os.IsPermission(err) {
		_, _ = fmt.Fprintln(w, envfile.Modified(path))
	}
}

func readWatched(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", path) // a pipe could block forever
	}
	f, err := os.Open(path) //nolint:gosec // the operator names it
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	return io.ReadAll(io.LimitReader(f, maxWatched))
}
