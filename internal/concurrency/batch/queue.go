package batch

import (
	"slices"
	"time"
)

// queue holds waiting calls: first in, first out within a key, and round-robin across keys.
type queue[T any] struct {
	size  int
	keys  []string // keys that have calls, the next one to be served first
	calls map[string][]*Call[T]
}

// push adds a call and reports whether the limits allowed it.
func (q *queue[T]) push(c *Call[T], maxQueued int, maxWait time.Duration) bool {
	if q.calls == nil {
		q.calls = make(map[string][]*Call[T])
	}
	ahead := q.calls[c.key]
	switch {
	case len(ahead) == 0:
		q.keys = append(q.keys, c.key)
	case maxQueued > 0 && q.size >= maxQueued, maxWait > 0 && c.added.Sub(ahead[0].added) > maxWait:
		return false
	}
	q.calls[c.key] = append(ahead, c)
	q.size++
	return true
}

// remove deletes a call and reports whether it was still queued.
func (q *queue[T]) remove(c *Call[T]) bool {
	i := slices.Index(q.calls[c.key], c)
	if i < 0 {
		return false
	}
	q.size--
	if q.calls[c.key] = slices.Delete(q.calls[c.key], i, i+1); len(q.calls[c.key]) == 0 {
		delete(q.calls, c.key)
		q.keys = slices.DeleteFunc(q.keys, func(key string) bool { return key == c.key })
	}
	return true
}

// popRoundRobin takes up to limit calls, one from each key in turn.
func (q *queue[T]) popRoundRobin(limit int) []*Call[T] {
	out := make([]*Call[T], 0, min(limit, q.size))
	for len(out) < limit && q.size > 0 {
		out = q.pop(out, 0, 1)
	}
	return out
}

// popOneKey takes up to limit calls of the first key that is not busy.
func (q *queue[T]) popOneKey(limit int, busy []string) []*Call[T] {
	i := slices.IndexFunc(q.keys, func(key string) bool { return !slices.Contains(busy, key) })
	if i < 0 {
		return nil
	}
	return q.pop(nil, i, limit)
}

// pop appends up to n calls of the i-th key to out, and moves that key to the back.
func (q *queue[T]) pop(out []*Call[T], i, n int) []*Call[T] {
	key := q.keys[i]
	calls := q.calls[key]
	n = min(n, len(calls))
	out = append(out, calls[:n]...)
	clear(calls[:n])
	q.size -= n
	q.keys = slices.Delete(q.keys, i, i+1)
	if n == len(calls) {
		delete(q.calls, key)
	} else {
		q.calls[key], q.keys = calls[n:], append(q.keys, key)
	}
	return out
}

// oldest returns when the oldest call was added. The queue must not be empty.
func (q *queue[T]) oldest() time.Time {
	first := q.calls[q.keys[0]][0].added
	for _, calls := range q.calls {
		if calls[0].added.Before(first) {
			first = calls[0].added
		}
	}
	return first
}
