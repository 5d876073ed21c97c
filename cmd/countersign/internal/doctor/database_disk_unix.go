//go:build linux || darwin

package doctor

import "golang.org/x/sys/unix"

// freeDisk returns the bytes that a user other than root can still write in dir.
func freeDisk(dir string) (free uint64, known bool) {
	var stat unix.Statfs_t
	err := unix.Statfs(dir, &stat)
	return stat.Bavail * uint64(stat.Bsize), err == nil //nolint:gosec // a block size is positive
}
