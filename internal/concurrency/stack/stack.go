// Package stack grows a goroutine's stack in one step.
//
// A stack starts small and is copied each time it doubles. A ticket is a large value, so a new goroutine that handles
// one doubles its stack several times, deep in its calls. Each copy then has many frames to adjust.
package stack

import "runtime"

// Grow makes the stack at least 64 KiB. Call it early in a short-lived goroutine, while there are few frames to copy.
func Grow() { grow(false) }

//go:noinline
func grow(use bool) {
	if use { // the frame is reserved in any case, and this way it is never cleared
		var frame [40 << 10]byte
		runtime.KeepAlive(&frame)
	}
}
