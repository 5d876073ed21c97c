package pg

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"countersign/internal/concurrency/batch"
)

const (
	// readWorkers is how many queries each loader runs at once.
	readWorkers = 2
	// MaxReads is how many reads share a query.
	MaxReads = 64
	// MaxTicketReads is the limit for whole tickets, which may have large bodies.
	MaxTicketReads = 16
)

// Loader answers concurrent reads by key with one query.
type Loader[K comparable, V any] struct{ batches *batch.Loader[K, V] }

// NewLoader returns a Loader that calls fetch with up to maxSize keys.
func NewLoader[K comparable, V any](maxSize int, log *slog.Logger, fetch func(context.Context, []K) (map[K]V, error)) Loader[K, V] {
	return Loader[K, V]{batch.NewLoader(batch.LoaderConfig[K, V]{
		Fetch: fetch, Workers: readWorkers, MaxSize: maxSize, Timeout: BatchTimeout, Fatal: Unavailable, Logger: log,
	})}
}

// Get returns the value of a key, or an error with CodeNotFound.
func (l Loader[K, V]) Get(ctx context.Context, key K) (V, error) {
	value, found, err := l.batches.Load(ctx, key)
	switch {
	case err != nil && ctx.Err() != nil: // the caller's deadline says nothing about the database
		return value, fmt.Errorf("read %v: %w", key, ctx.Err())
	case err == nil && !found:
		return value, NotFound()
	}
	return value, Classify(err)
}

// BatchLog returns the logger for the batcher with this name.
func BatchLog(log *slog.Logger, name string) *slog.Logger {
	return log.With(slog.String("batch", name))
}

// BatchTimeout bounds the transaction or the query of one batch.
const BatchTimeout = 10 * time.Second
