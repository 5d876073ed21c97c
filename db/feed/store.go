package feed

import (
	"context"
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"
)

// Store is the change feed of one process.
type Store struct {
	pool     *pgxpool.Pool
	shared   *pgxpool.Pool
	log      *slog.Logger
	notifier *notifier
}

// New returns a Store. Frequent reads use the shared pool.
func New(pool, shared *pgxpool.Pool, log *slog.Logger) *Store {
	return &Store{pool: pool, shared: shared, log: log, notifier: newNotifier()}
}

// Loops returns the background loops of s. Each runs until its context ends.
func Loops(s *Store) []func(context.Context) {
	return []func(context.Context){s.announceLoop, s.refreshLoop, s.resyncLoop}
}

// Close wakes all waiters.
func Close(s *Store) { s.notifier.close() }
