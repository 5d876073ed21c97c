//go:build unix

package embedded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"countersign/internal/fileowner"
)

var errLocked = errors.New("locked by another process")

func supported() error { return nil }

// account is the user that the child runs as if the parent is root.
type account struct {
	uid, gid uint32
}

func (a *account) String() string {
	id := strconv.FormatUint(uint64(a.uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}

// detached puts the child out of reach of the terminal's signals and, as root, into its account.
func detached(owner *account) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setpgid: true}
	if owner != nil {
		attr.Credential = &syscall.Credential{Uid: owner.uid, Gid: owner.gid}
	}
	return attr
}

// prepare creates the instance directory and returns the user that the child must run as, or nil unless the parent is
// root. An existing directory keeps its owner, even if a user postgres was added since.
func prepare(dir string) (*account, error) {
	if os.Geteuid() != 0 {
		return nil, makePrivate(dir)
	}
	if info, err := os.Stat(dir); err == nil {
		if owner, err := ownerOf(info); err != nil || owner.uid != 0 {
			return owner, err
		}
	}
	owner, err := lookupAccount(filepath.Dir(dir))
	if err != nil {
		return nil, err
	}
	return owner, prepareFor(dir, owner)
}

// prepareFor makes a directory that belongs to the account. Lchown: were the path a link, it would not be followed.
func prepareFor(dir string, owner *account) error {
	if err := makePrivate(dir); err != nil || owner == nil {
		return err
	}
	if err := os.Lchown(dir, int(owner.uid), int(owner.gid)); err != nil {
		return fmt.Errorf("give %s to user %s: %w", dir, owner, err)
	}
	return nil
}

func makePrivate(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create %s: %w", dir, err)
	}
	return nil
}

// lookupAccount prefers the owner of the base directory, who can then run the service. initdb needs a user with a name.
func lookupAccount(base string) (*account, error) {
	names := []string{"postgres", "nobody"}
	if owner, ok := fileowner.Other(base); ok {
		names = slices.Insert(names, 0, owner.String())
	}
	for _, name := range names {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, uidErr := strconv.ParseUint(u.Uid, 10, 32)
		gid, gidErr := strconv.ParseUint(u.Gid, 10, 32)
		if uidErr == nil && gidErr == nil && uid != 0 {
			return &account{uint32(uid), uint32(gid)}, nil
		}
	}
	return nil, errors.New("embedded database: postgres does not run as root, and there is neither a user postgres nor a user nobody")
}

func ownerOf(info fs.FileInfo) (*account, error) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil, fmt.Errorf("read the owner of %s: unknown to this system", info.Name())
	}
	return &account{stat.Uid, stat.Gid}, nil
}

// ownedAlone refuses a directory that others could have written: not a directory, not ours, or open to others.
func ownedAlone(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return fmt.Errorf("inspect %s: %w", dir, err)
	}
	owner, err := ownerOf(info)
	if err != nil {
		return err
	}
	if !info.IsDir() || int(owner.uid) != os.Geteuid() || info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("inspect %s: it is not private to this user", dir)
	}
	return nil
}

// lockFile takes an exclusive lock until the file is closed or the process ends. It follows no symbolic link, because
// an untrusted user may own the directory.
func lockFile(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_NOFOLLOW, 0o644) //nolint:gosec // the refused may read who holds it
	if err != nil {
		return nil, fmt.Errorf("open lock: %w", err)
	}
	fileowner.Inherit(path)
	err = unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return file, nil
	}
	_ = file.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, errLocked
	}
	return nil, fmt.Errorf("lock %s: %w", path, err)
}

// restrict makes the files of the child and of Postgres private. It also makes this process a subreaper, so that it
// reaps Postgres after pg_ctl has exited.
func restrict() {
	unix.Umask(0o077)
	adoptOrphans()
}

// quit asks Postgres for an immediate shutdown, and kill kills it. Call them only while the server runs, so that its
// process id has not been reused.
func quit(pid int) { _ = unix.Kill(pid, unix.SIGQUIT) }
func kill(pid int) { _ = unix.Kill(pid, unix.SIGKILL) }

func alive(pid int) bool { return !errors.Is(unix.Kill(pid, 0), unix.ESRCH) }

// ended reports whether the server has exited, and reaps it if it is our child.
func ended(pid int) bool {
	got, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
	if err == nil {
		return got == pid
	}
	return !alive(pid)
}

// reapOrphans collects the backends of a crashed server, which the child has adopted. No command may be running.
func reapOrphans() {
	for {
		if pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil); pid <= 0 || err != nil {
			return
		}
	}
}

// killGroup kills the child and its helpers. An initdb that outlived it would delete the next start's directory.
func killGroup(child *os.Process) {
	if child.Signal(syscall.Signal(0)) == nil { // the id of a child that has ended may belong to another process
		_ = syscall.Kill(-child.Pid, syscall.SIGKILL)
	}
}
