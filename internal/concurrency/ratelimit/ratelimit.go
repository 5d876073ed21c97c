// Package ratelimit limits the rate of events by key, within one process.
//
// It uses the generic cell rate algorithm, which behaves like a token bucket but stores only the time at which the
// bucket is full again. Unlike golang.org/x/time/rate, it takes the limit with each call, so a reloaded limit applies at
// once, and it reports what the RateLimit headers need.
package ratelimit

import (
	"sync"
	"time"

	"countersign/internal/lru"
)

// Limiter holds a bucket for each key. It is safe for concurrent use.
type Limiter[K comparable] struct {
	mu   sync.Mutex
	full lru.Cache[K, time.Time]
}

// New returns a limiter that remembers maxKeys keys. The least recently used key starts again with a full bucket.
func New[K comparable](maxKeys int) *Limiter[K] {
	return &Limiter[K]{full: lru.New[K, time.Time](maxKeys)}
}

// Result is the outcome of [Limiter.Take].
type Result struct {
	Allowed   bool
	Remaining int
	// Reset is the time until the next event is allowed if none remain, and otherwise until the bucket is full.
	Reset time.Duration
}

// Take counts one event against a bucket of n events that refills evenly over per. A refused event is not counted.
func (l *Limiter[K]) Take(key K, n int, per time.Duration, now time.Time) Result {
	interval := max(per/time.Duration(n), 1)
	capacity := interval * time.Duration(n)
	l.mu.Lock()
	defer l.mu.Unlock()
	full, _ := l.full.Get(key)
	// The upper bound matters when the clock was set back or the limit was lowered.
	used := min(max(full.Sub(now), 0), capacity) + interval
	if used > capacity {
		l.full.Add(key, now.Add(used-interval))
		return Result{Reset: used - capacity}
	}
	l.full.Add(key, now.Add(used))
	remaining := int((capacity - used) / interval)
	if remaining == 0 {
		return Result{Allowed: true, Reset: used + interval - capacity}
	}
	return Result{Allowed: true, Remaining: remaining, Reset: used}
}
