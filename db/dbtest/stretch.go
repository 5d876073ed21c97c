package dbtest

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// The usual times on an idle machine.
	usualClone = 100 * time.Millisecond // creating the first database
	usualReset = 12 * time.Millisecond  // resetting one with warm connections

	maxStretch = 20
)

// slowness is the ratio of recent times to the usual ones, as the bits of a float64. It is 0 before the first measurement.
var slowness atomic.Uint64

func recordSpeed(took, usual time.Duration) {
	now := float64(took) / float64(usual)
	if before := math.Float64frombits(slowness.Load()); before > 0 {
		now = (before + now) / 2 // smooths outliers
	}
	slowness.Store(math.Float64bits(now))
}

// Stretch scales a short timeout of a test by how much slower this machine is than an idle one, up to 20 times.
// It measures that from the time to prepare test databases. The result stays within half of [Eventually]'s timeout,
// and is rounded to milliseconds, as stored durations are.
func Stretch(d time.Duration) time.Duration {
	factor := math.Float64frombits(slowness.Load())
	longer := time.Duration(float64(d) * min(max(factor, 1), maxStretch))
	return max(d, min(longer, waitTimeout/2)).Round(time.Millisecond)
}
