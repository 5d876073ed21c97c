package auditlog

import (
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db/pg"
)

// Store writes service events and searches the audit log.
type Store struct {
	pool       *pgxpool.Pool
	standby    *pg.Standby
	signer     *audit.Signer
	signatures *Own
}

// New returns a Store.
func New(pool *pgxpool.Pool, standby *pg.Standby, signer *audit.Signer, own *Own) *Store {
	return &Store{pool: pool, standby: standby, signer: signer, signatures: own}
}
