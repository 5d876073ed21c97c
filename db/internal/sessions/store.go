package sessions

import (
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/internal/auditlog"
	"countersign/db/internal/pg"
	"countersign/envelope"
	"countersign/internal/postgres/identities"
)

// Store reads and writes sessions, passkeys and Slack links.
type Store struct {
	*identityReader

	pool     *pgxpool.Pool
	box      *envelope.Box
	auditlog *auditlog.Store
	log      *slog.Logger
}

// The alias keeps the embedded field unexported.
type identityReader = identities.Reader

// New returns a Store.
func New(pool *pgxpool.Pool, box *envelope.Box, auditLog *auditlog.Store, log *slog.Logger) *Store {
	return &Store{identityReader: identities.New(pool, pg.Classify), pool: pool, box: box, auditlog: auditLog, log: log}
}
