package dbtest

import (
	"os"

	"golang.org/x/sys/unix"
)

// enoughMemory fits the databases and the WAL of a run. A container's /dev/shm has only 64 MiB by default.
const enoughMemory = 2 << 30

// clusterParent returns the directory for clusters. It is in memory if there is enough.
func clusterParent() string {
	const memory = "/dev/shm"
	var stat unix.Statfs_t
	if unix.Statfs(memory, &stat) == nil && stat.Bavail*uint64(stat.Bsize) >= enoughMemory && //nolint:gosec // a block size is positive
		unix.Access(memory, unix.W_OK) == nil {
		return memory
	}
	return os.TempDir()
}
