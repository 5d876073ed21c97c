package sessions

import (
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/auditlog"
	"countersign/internal/envelope"
)

// Store reads and writes sessions, passkeys, Slack links and absences.
type Store struct {
	pool     *pgxpool.Pool
	box      *envelope.Box
	auditlog *auditlog.Store
	log      *slog.Logger
}

// New returns a Store.
func New(pool *pgxpool.Pool, box *envelope.Box, auditLog *auditlog.Store, log *slog.Logger) *Store {
	return &Store{pool: pool, box: box, auditlog: auditLog, log: log}
}
