// Package sleep waits for a duration that a context can cut short.
package sleep

import (
	"context"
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
