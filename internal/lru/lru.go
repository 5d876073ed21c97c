// Package lru puts an interface in front of golang-lru. With the library's type in a field, the compiler copies all its
// methods into every package that can reach that field, which slows a build.
package lru

import lru "github.com/hashicorp/golang-lru/v2"

// Cache keeps the entries that were used last. It is safe for concurrent use.
type Cache[K comparable, V any] interface {
	Add(key K, value V) (evicted bool)
	Get(key K) (value V, ok bool)
	// Peek is Get without marking the entry as used.
	Peek(key K) (value V, ok bool)
	Remove(key K) (present bool)
	Keys() []K
	Purge()
}

// New returns a cache for size entries, but at least one.
func New[K comparable, V any](size int) Cache[K, V] { return NewWithEvict[K, V](size, nil) }

// NewWithEvict is New for a cache that passes each entry that it drops to evicted.
func NewWithEvict[K comparable, V any](size int, evicted func(K, V)) Cache[K, V] {
	cache, _ := lru.NewWithEvict(max(size, 1), evicted) // fails only for a size below 1
	return cache
}
