// Package deadline stretches the service's short deadlines while tests run. A busy machine then cannot fail a test that is
// about something else. Only go test turns that on, so no flag or variable changes a deadline in the released program.
package deadline

import (
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// stretch is how many times longer a deadline is in a test.
const stretch = 5

// exact is set while a test needs the real deadlines.
var exact atomic.Bool

// underTest reports whether this module's tests are running. A program that imports the module keeps the real deadlines
// in its own tests.
var underTest = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	return testing.Testing() && ok && info.Main.Path == "countersign"
})

// Of returns d, or a multiple of it in a test. Pass every fixed deadline of 5 s or less through it, and each lease or
// limit that depends on one. Do not pass a value that was configured.
func Of(d time.Duration) time.Duration {
	if underTest() && !exact.Load() {
		return stretch * d
	}
	return d
}

// Exact gives a test the real deadlines, because it is about one of them. Such a test cannot be parallel.
func Exact(tb testing.TB) {
	tb.Helper()
	tb.Setenv("TEST_IS_NOT_PARALLEL", "1") // Setenv panics in a parallel test
	exact.Store(true)
	tb.Cleanup(func() { exact.Store(false) })
}
