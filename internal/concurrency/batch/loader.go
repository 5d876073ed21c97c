package batch

import (
	"context"
	"log/slog"
	"time"
)

// LoaderConfig describes a Loader. The fields other than Fetch are those of Config.
type LoaderConfig[K comparable, V any] struct {
	// Fetch reads the values of distinct keys. It leaves out keys that have none.
	Fetch   func(ctx context.Context, keys []K) (map[K]V, error)
	Fatal   func(error) bool
	Logger  *slog.Logger
	Workers int
	MaxSize int
	Timeout time.Duration
}

// Loader answers concurrent reads by key with one fetch. It is not a cache: the fetch that
// answers a read always starts after that read was requested.
type Loader[K comparable, V any] struct{ batcher *Batcher[*lookup[K, V]] }

type lookup[K comparable, V any] struct {
	key   K
	value V
	found bool
}

// NewLoader returns a Loader.
func NewLoader[K comparable, V any](c LoaderConfig[K, V]) *Loader[K, V] {
	run := func(ctx context.Context, lookups []*lookup[K, V]) error {
		keys, seen := make([]K, 0, len(lookups)), make(map[K]bool, len(lookups))
		for _, l := range lookups {
			if !seen[l.key] {
				keys, seen[l.key] = append(keys, l.key), true
			}
		}
		values, err := c.Fetch(ctx, keys)
		for _, l := range lookups {
			l.value, l.found = values[l.key]
		}
		return err
	}
	return &Loader[K, V]{New(Config[*lookup[K, V]]{
		Run: run, Fatal: c.Fatal, Logger: c.Logger, Workers: c.Workers, MaxSize: c.MaxSize, Timeout: c.Timeout,
	})}
}

// Load returns the value of a key. Callers that ask for the same key may share one value.
func (l *Loader[K, V]) Load(ctx context.Context, key K) (value V, found bool, err error) {
	result := &lookup[K, V]{key: key}
	if err := l.batcher.Do(ctx, "", result); err != nil {
		return value, false, err
	}
	return result.value, result.found, nil
}
