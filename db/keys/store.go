package keys

import (
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/auditlog"
	"countersign/internal/envelope"
)

// Store tracks and rotates the keys of a database.
type Store struct {
	pool     *pgxpool.Pool
	box      *envelope.Box
	auditlog *auditlog.Store
}

// New returns a Store.
func New(pool *pgxpool.Pool, box *envelope.Box, auditLog *auditlog.Store) *Store {
	return &Store{pool: pool, box: box, auditlog: auditLog}
}
