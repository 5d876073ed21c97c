// Package fileowner keeps an installation usable by its own account while root works in it. Only root changes owners, so
// the other users' files stay as they are.
package fileowner

import (
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
)

// Account is a user with a group.
type Account struct{ UID, GID int }

// String returns the user's name, or else its number.
func (a Account) String() string {
	if u, err := user.LookupId(strconv.Itoa(a.UID)); err == nil {
		return u.Username
	}
	return strconv.Itoa(a.UID)
}

// Of returns the owner of a path. ok is false if that is unknown.
func Of(path string) (owner Account, ok bool) {
	info, err := os.Stat(path)
	if err != nil {
		return owner, false
	}
	return ownerOf(info)
}

// Other returns the owner of a folder, if this process is root and the owner is not.
func Other(folder string) (owner Account, ok bool) {
	owner, ok = Of(folder)
	return owner, ok && owner.UID != 0 && os.Geteuid() == 0
}

// Inherit gives a new file to the owner of its directory. It ignores a failure, because some file systems have no owners.
func Inherit(path string) {
	if os.Geteuid() != 0 {
		return
	}
	dir, err := os.OpenRoot(filepath.Dir(path)) // its owner may replace the directory with a link meanwhile
	if err != nil {
		return
	}
	defer dir.Close() //nolint:errcheck // nothing was written
	if info, err := dir.Stat("."); err == nil {
		if owner, ok := ownerOf(info); ok && owner.UID != 0 {
			_ = dir.Lchown(filepath.Base(path), owner.UID, owner.GID)
		}
	}
}

// Give is [Inherit], but a file in one of root's directories goes to the owner of folder.
func Give(path, folder string) {
	if _, inherits := Other(filepath.Dir(path)); inherits {
		Inherit(path)
	} else if owner, ok := Other(folder); ok {
		_ = os.Lchown(path, owner.UID, owner.GID)
	}
}

// MkdirAll is [os.MkdirAll], and calls [Give] with each directory that it creates.
func MkdirAll(path string, mode fs.FileMode, folder string) error {
	path = filepath.Clean(path)
	if _, err := os.Lstat(path); err == nil || filepath.Dir(path) == path {
		return os.MkdirAll(path, mode)
	}
	err := MkdirAll(filepath.Dir(path), mode, folder)
	if err == nil {
		err = os.MkdirAll(path, mode)
	}
	if err == nil {
		Give(path, folder)
	}
	return err
}
