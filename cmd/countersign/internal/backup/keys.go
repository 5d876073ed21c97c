package backup

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"countersign/internal/fileowner"
)

// WriteKeys writes a tar archive of files that only its owner can read. A file in the folder root gets a relative name, and
// any other keeps its absolute path. The archive must not exist.
func WriteKeys(path, root string, files []string) (err error) {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // the operator names the file
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, out.Close()); err != nil {
			_ = os.Remove(path) // half an archive would pass for a whole one
		}
	}()
	archive, added := tar.NewWriter(out), map[string]bool{".": true}
	for _, file := range files {
		name, err := filepath.Rel(root, file)
		if err != nil || !filepath.IsLocal(name) {
			name = file
		} else if dir := filepath.Dir(name); !added[dir] { // its mode matters
			added[dir] = true
			if err := addFile(archive, dir, filepath.Dir(file)); err != nil {
				return err
			}
		}
		if err := addFile(archive, name, file); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), out.Sync())
}

// addFile adds a file or an empty directory. It follows links.
func addFile(archive *tar.Writer, name, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	header := &tar.Header{Typeflag: tar.TypeDir, Name: filepath.ToSlash(name), Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
	if info.IsDir() {
		return archive.WriteHeader(header)
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	file, err := os.Open(path) //nolint:gosec // the configuration names the file
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read
	header.Typeflag, header.Size = tar.TypeReg, info.Size()
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.CopyN(archive, file, header.Size) // the checkpoint file may be growing
	return err
}

// UnpackKeys unpacks an archive of [WriteKeys] in the folder root, and returns notes for the operator. It overwrites nothing.
// It first checks that the folder has no other version of a file, so it can be repeated. A file that has only grown is the same.
func UnpackKeys(path, root string) (notes []string, err error) {
	err = eachEntry(path, root, func(h *tar.Header, target string, content io.Reader) error {
		if h.Typeflag == tar.TypeDir || !differs(target, content) {
			return nil
		}
		if !filepath.IsAbs(h.Name) {
			return fmt.Errorf("%s differs from the one in %s, and nothing was changed. Restore in an empty folder, or leave out --keys to use the files that are here", target, path)
		}
		notes = append(notes, "warning: kept "+target+", which differs from the one in the archive")
		return nil
	})
	if err != nil {
		return nil, err
	}
	return notes, eachEntry(path, root, func(h *tar.Header, target string, content io.Reader) error {
		if _, err := os.Lstat(target); err == nil {
			return nil
		}
		if filepath.IsAbs(h.Name) {
			notes = append(notes, "put back "+target)
		}
		return create(target, root, h.FileInfo().Mode(), content)
	})
}

// eachEntry calls f with each entry of an archive, and the path that it belongs at.
func eachEntry(path, root string, f func(h *tar.Header, target string, content io.Reader) error) error {
	file, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read
	for archive := tar.NewReader(file); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) && hasEndMark(file) {
			return nil
		}
		if err != nil || h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir || !filepath.IsAbs(h.Name) && !filepath.IsLocal(h.Name) {
			return fmt.Errorf("%s is damaged, or countersign backup --keys did not write it", path)
		}
		target := h.Name
		if !filepath.IsAbs(target) {
			target = filepath.Join(root, target) //nolint:gosec // the name is local
		}
		if err := f(h, target, archive); err != nil {
			return err
		}
	}
}

// hasEndMark reports whether an archive ends in two empty blocks. Without them, it was cut off between two files.
func hasEndMark(file *os.File) bool {
	var last [1024]byte
	_, err := file.Seek(-int64(len(last)), io.SeekEnd)
	if err == nil {
		_, err = io.ReadFull(file, last[:])
	}
	return err == nil && last == [1024]byte{}
}

// differs reports whether a file exists and does not begin with content.
func differs(path string, content io.Reader) bool {
	file, err := os.Open(path) //nolint:gosec // the operator's archive names the file
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	defer file.Close() //nolint:errcheck // only read
	want, have := sha256.New(), sha256.New()
	size, _ := io.Copy(want, content) // the next entry's error reports a damaged archive
	_, _ = io.CopyN(have, file, size)
	return !bytes.Equal(want.Sum(nil), have.Sum(nil))
}

// create makes a file or a directory for the owner of the folder root.
func create(path, root string, mode fs.FileMode, content io.Reader) error {
	if err := fileowner.MkdirAll(filepath.Dir(path), 0o711, root); err != nil { // Postgres may run as another user
		return err
	}
	if mode.IsDir() {
		return errors.Join(fileowner.MkdirAll(path, 0o700, root), os.Chmod(path, mode.Perm()|0o700))
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode.Perm()) //nolint:gosec // the operator's archive names the file
	if err != nil {
		return err
	}
	fileowner.Give(path, root)
	_, err = io.Copy(file, content)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		_ = os.Remove(path) // a second try would take it for another version
	}
	return err
}
