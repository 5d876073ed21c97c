// Package sleep waits once or repeatedly, until a context ends.
package sleep

import (
	"context"
	"iter"
	"time"
)

// For waits for d, or until ctx ends. Check ctx.Err afterwards to tell which.
func For(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// Ticks yields 1, 2 and so on, at each interval until ctx ends. A slow loop skips ticks.
func Ticks(ctx context.Context, interval time.Duration) iter.Seq[int] {
	return func(yield func(int) bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for n := 1; ; n++ {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			if !yield(n) {
				return
			}
		}
	}
}

// NowAndTicks yields 0 at once, and then as [Ticks] does.
func NowAndTicks(ctx context.Context, interval time.Duration) iter.Seq[int] {
	return func(yield func(int) bool) {
		if yield(0) {
			Ticks(ctx, interval)(yield)
		}
	}
}
