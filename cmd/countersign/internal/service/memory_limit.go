package service

import (
	"io/fs"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
)

// memoryLimit is the largest default GOMEMLIMIT. It matters when many large bodies arrive at once.
const memoryLimit = 1 << 30

// LimitMemory sets Go's soft memory limit, unless GOMEMLIMIT has.
func LimitMemory(getenv func(string) string) {
	if getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(softLimit(os.DirFS("/sys/fs/cgroup")))
	}
}

// softLimit returns three quarters of the container's memory limit, or memoryLimit if that is less. Otherwise garbage
// alone could get the process killed.
func softLimit(cgroup fs.FS) int64 {
	for _, name := range []string{"memory.max", "memory/memory.limit_in_bytes"} { // cgroup v2 and v1
		text, _ := fs.ReadFile(cgroup, name) // a missing file sets no limit, and neither does "max"
		if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && limit > 0 {
			return min(limit/4*3, memoryLimit)
		}
	}
	return memoryLimit
}
