package dbtest

import (
	"testing"
	"time"
)

const (
	waitTimeout = 2 * time.Minute // generous, for a busy machine
	minPause    = 2 * time.Millisecond
	maxPause    = 100 * time.Millisecond
)

// Eventually waits until check passes, and fails the test after two minutes. It backs off, because tests that poll the
// database slow each other down. Prefer a signal where there is one.
func Eventually(tb testing.TB, what string, check func() bool) {
	tb.Helper()
	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()
	for pause := minPause; !check(); pause = min(pause*3/2, maxPause) {
		select {
		case <-time.After(pause): //nolint:forbidigo // there is no signal where this is used
		case <-deadline.C:
			tb.Fatalf("still waiting: %s", what)
		}
	}
}
