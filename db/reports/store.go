package reports

import (
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/internal/envelope"
)

// Store runs reports, on the standby if it is close behind.
type Store struct {
	pool    *pgxpool.Pool
	standby *pg.Standby
	box     *envelope.Box
}

// New returns a Store.
func New(pool *pgxpool.Pool, standby *pg.Standby, box *envelope.Box) *Store {
	return &Store{pool: pool, standby: standby, box: box}
}
