package audit

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// ErrBundle means that the input is not a complete bundle.
var ErrBundle = errors.New("not a complete evidence bundle")

// Bundle is an open bundle. It is safe for concurrent use.
type Bundle struct {
	Manifest Manifest
	names    []string // sorted
	open     func(name string) (content, error)
	close    func() error
	leaves   []content // in order
	// A pruned bundle has subtrees in place of leaves. proven has those that are one entry, by index.
	subtrees []subtree
	proven   map[int64]Hash
}

// content is a file of a bundle.
type content struct {
	io.ReaderAt
	size  int64
	close func() error
}

func (c content) reader() io.Reader { return io.NewSectionReader(c, 0, c.size) }

// OpenBundle opens a tar archive or a directory. The error wraps ErrBundle if it is not a bundle.
func OpenBundle(name string) (*Bundle, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return openBundleDir(name)
	}
	file, err := os.Open(name) //nolint:gosec // the user chooses the bundle
	if err != nil {
		return nil, err
	}
	b, err := ReadBundle(file, info.Size())
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	b.close = file.Close
	return b, nil
}

func openBundleDir(dir string) (*Bundle, error) {
	b := &Bundle{close: func() error { return nil }}
	for _, kind := range parts {
		files, err := os.ReadDir(filepath.Join(dir, kind))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		for _, f := range files {
			b.names = append(b.names, path.Join(kind, f.Name()))
		}
	}
	b.names = append(b.names, manifestFile)
	b.open = func(name string) (content, error) {
		file, err := os.Open(filepath.Join(dir, filepath.FromSlash(name))) //nolint:gosec // the name comes from the directory's listing
		if err != nil {
			return content{}, err
		}
		info, err := file.Stat()
		if err != nil {
			return content{}, errors.Join(err, file.Close())
		}
		return content{file, info.Size(), file.Close}, nil
	}
	return b.load()
}

// ReadBundle reads a tar archive.
func ReadBundle(r io.ReaderAt, size int64) (*Bundle, error) {
	at := io.NewSectionReader(r, 0, size)
	files := make(map[string]content)
	for archive := tar.NewReader(at); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrBundle, err)
		}
		offset, err := at.Seek(0, io.SeekCurrent)
		if err != nil {
			return nil, err
		}
		if header.Typeflag != tar.TypeReg || len(files) >= maxFiles {
			continue
		}
		if _, twice := files[header.Name]; twice {
			return nil, fmt.Errorf("%w: it has %q twice", ErrBundle, header.Name)
		}
		files[header.Name] = content{io.NewSectionReader(r, offset, header.Size), header.Size, func() error { return nil }}
	}
	b := &Bundle{close: func() error { return nil }}
	for name := range files {
		b.names = append(b.names, name)
	}
	b.open = func(name string) (content, error) {
		c, ok := files[name]
		if !ok {
			return c, fmt.Errorf("there is no %s", name)
		}
		return c, nil
	}
	return b.load()
}

// maxFiles bounds the files of a bundle; that many hold terabytes.
const maxFiles = 1 << 20

// load reads the manifest and opens the files of leaves.
func (b *Bundle) load() (*Bundle, error) {
	slices.Sort(b.names)
	c, err := b.open(manifestFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBundle, err)
	}
	defer c.close() //nolint:errcheck // the file is only read
	if c.size > maxManifest {
		return nil, fmt.Errorf("%w: its manifest has %d bytes", ErrBundle, c.size)
	}
	if err := json.NewDecoder(c.reader()).Decode(&b.Manifest); err != nil {
		return nil, fmt.Errorf("%w: its manifest: %w", ErrBundle, err)
	}
	if b.pruned() {
		return b, b.readSubtrees()
	}
	if b.Manifest.Format != bundleFormat {
		return nil, fmt.Errorf("%w: its format is %.40q, not %q", ErrBundle, b.Manifest.Format, bundleFormat)
	}
	return b, b.findLeaves()
}

func (b *Bundle) findLeaves() error {
	left := b.Manifest.Leaves
	for _, name := range b.filesOf(leavesPart) {
		c, err := b.open(name)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrBundle, err)
		}
		b.leaves = append(b.leaves, c)
		want := min(left, leavesPerPart)
		if want == 0 || c.size != want*int64(len(Hash{})) {
			return fmt.Errorf("%w: %s has %d bytes", ErrBundle, name, c.size)
		}
		left -= want
	}
	if left != 0 || b.Manifest.Leaves < 0 {
		return fmt.Errorf("%w: hashes of the log are missing", ErrBundle)
	}
	return nil
}

// filesOf lists the files of a part, in order.
func (b *Bundle) filesOf(kind string) (names []string) {
	for _, name := range b.names {
		if strings.HasPrefix(name, kind+"/") {
			names = append(names, name)
		}
	}
	return names
}

// Close closes the bundle.
func (b *Bundle) Close() error {
	err := b.close()
	for _, c := range b.leaves {
		err = errors.Join(err, c.close())
	}
	return err
}

// leaf returns the hash at an index of the log, or false if the index is out of range.
func (b *Bundle) leaf(index int64) (h Hash, ok bool) {
	if b.pruned() || index < 0 || index >= b.Manifest.Leaves {
		h, ok = b.proven[index]
		return h, ok
	}
	_, err := b.leaves[index/leavesPerPart].ReadAt(h[:], index%leavesPerPart*int64(len(h)))
	return h, err == nil || errors.Is(err, io.EOF)
}

// eachSubtree calls each with the leaves or subtrees that cover the log, in order. It stops at the first error.
func (b *Bundle) eachSubtree(each func(subtree) error) error {
	for _, s := range b.subtrees {
		if err := each(s); err != nil {
			return err
		}
	}
	for _, c := range b.leaves {
		r := bufio.NewReaderSize(c.reader(), 64<<10)
		for range c.size / int64(len(Hash{})) {
			var h Hash
			if _, err := io.ReadFull(r, h[:]); err != nil {
				return fmt.Errorf("%w: %w", ErrBundle, err)
			}
			if err := each(subtree{hash: h}); err != nil {
				return err
			}
		}
	}
	return nil
}

// lines reads the lines of all files of one part.
type lines struct {
	b     *Bundle
	names []string
	file  content
	r     *bufio.Reader
}

func (b *Bundle) lines(kind string) *lines { return &lines{b: b, names: b.filesOf(kind)} }

// next returns a copy of the next line without its newline, or io.EOF after the last.
func (l *lines) next() ([]byte, error) {
	for {
		if l.r == nil {
			if len(l.names) == 0 {
				return nil, io.EOF
			}
			file, err := l.b.open(l.names[0])
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrBundle, err)
			}
			l.names, l.file, l.r = l.names[1:], file, bufio.NewReaderSize(file.reader(), 256<<10)
		}
		line, err := readLine(l.r)
		switch {
		case errors.Is(err, io.EOF) && len(line) == 0:
			l.r = nil
			if err := l.file.close(); err != nil {
				return nil, err
			}
		case err != nil && !errors.Is(err, io.EOF):
			return nil, fmt.Errorf("%w: %w", ErrBundle, err)
		default:
			return line, nil
		}
	}
}

func readLine(r *bufio.Reader) ([]byte, error) {
	var out []byte
	for {
		some, err := r.ReadSlice('\n')
		out = append(out, some...)
		if len(out) > maxLine {
			return nil, fmt.Errorf("a line is longer than %d bytes", maxLine)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return bytes.TrimSuffix(out, []byte("\n")), err
		}
	}
}

// each decodes every line of a part and passes it to take. It reports malformed lines to bad.
func each[V any](b *Bundle, kind string, take func(V) error, bad func(error)) error {
	for l := b.lines(kind); ; {
		line, err := l.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		var v V
		if err := parseLine(line, &v); err != nil {
			bad(fmt.Errorf("%s: %w", kind, err))
			continue
		}
		if err := take(v); err != nil {
			return err
		}
	}
}

// parseLine decodes a line of a bundle, and rejects one that another JSON parser could read differently. Auditors read
// these lines with their own tools, and encoding/json ignores case, duplicate keys and unknown keys.
func parseLine(line []byte, v any) error {
	if err := json.Unmarshal(line, v); err != nil {
		return err
	}
	again, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if !bytes.Equal(again, line) && !sameJSON(again, line) {
		return errors.New("a line has an unknown or duplicate key")
	}
	return nil
}
