package fileowner

import (
	"io/fs"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

func ownerOf(info fs.FileInfo) (Account, bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return Account{}, false
	}
	return Account{UID: int(stat.Uid), GID: int(stat.Gid)}, true
}

// AsOwner calls f with the account whose file permissions apply to it. For root, that is the folder's owner. f must start
// no goroutine and no program.
func AsOwner(folder string, f func(Account)) {
	owner, ok := Other(folder)
	if !ok {
		f(Account{UID: os.Geteuid()})
		return
	}
	groups, done := owner.groups(), make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // these calls change one thread, which ends with the goroutine
		_, _, _ = unix.Setgroups(groups), unix.Setfsgid(groups[0]), unix.Setfsuid(owner.UID)
		f(owner)
	}()
	<-done
}

// groups returns at least one group.
func (a Account) groups() (groups []int) {
	if u, err := user.LookupId(strconv.Itoa(a.UID)); err == nil {
		ids, _ := u.GroupIds()
		for _, id := range ids {
			if n, err := strconv.Atoi(id); err == nil {
				groups = append(groups, n)
			}
		}
	}
	if groups == nil {
		return []int{a.GID}
	}
	return groups
}
