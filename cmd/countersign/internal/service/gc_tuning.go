package service

import (
	"context"
	"io/fs"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"time"

	"countersign/internal/concurrency/sleep"
)

const (
	// gcHeadroom is how many bytes of garbage may accumulate between collections.
	gcHeadroom = 48 << 20
	// memoryLimit is the largest default GOMEMLIMIT. It matters when many large bodies arrive at once.
	memoryLimit = 1 << 30
)

// TuneGC trades memory for CPU until stop is called. The live heap is usually a few megabytes, and collecting whenever
// it doubled cost a tenth of a submit's time. A fixed high GOGC would also multiply a large heap, such as many waiting
// clients. GOGC and GOMEMLIMIT take precedence when set.
func TuneGC(ctx context.Context, getenv func(string) string) (stop func()) {
	if getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(softLimit(os.DirFS("/sys/fs/cgroup")))
	}
	ctx, stop = context.WithCancel(ctx)
	if getenv("GOGC") == "" {
		go followHeap(ctx)
	}
	return stop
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

func followHeap(ctx context.Context) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(live)
	var recent uint64 // roughly the last four seconds of allocation; an idle process needs no headroom
	set := 0
	for range sleep.NowAndTicks(ctx, 250*time.Millisecond) {
		before := live[2].Value.Uint64()
		metrics.Read(live)
		recent = recent*15/16 + live[2].Value.Uint64() - before
		size := live[0].Value.Uint64() + live[1].Value.Uint64()
		// A collection costs as much as it has to scan. Large bodies need no scan, so they earn no headroom.
		room := max(min(max(recent, size), gcHeadroom), min(live[3].Value.Uint64(), size))
		if want := gcPercent(size, room); want != set {
			set = want
			debug.SetGCPercent(want)
		}
	}
}

// gcPercent returns the GOGC value, from 25 to 400, that leaves the given headroom. It moves in steps of 25 because
// setting it stops the world.
func gcPercent(live, room uint64) int {
	return int(min(max(100*room/max(live, 1), 25), 400)) / 25 * 25
}
