package retention

import (
	"github.com/jackc/pgx/v5/pgxpool"
)

// Store finds and removes expired data.
type Store struct {
	pool *pgxpool.Pool
}

// New returns a Store.
func New(pool *pgxpool.Pool) *Store {
	return &Store{pool: pool}
}
