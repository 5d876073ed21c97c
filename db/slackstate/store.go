package slackstate

import (
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/envelope"
)

// Store reads and writes the Slack tables.
type Store struct {
	pool     *pgxpool.Pool
	shared   *pgxpool.Pool
	box      *envelope.Box
	tickets  *tickets.Store
	log      *slog.Logger
	notified pg.Loader[ticketStage, Notified]
}

// New returns a Store. Batched reads use the shared pool.
func New(pool, shared *pgxpool.Pool, box *envelope.Box, ticketStore *tickets.Store, log *slog.Logger) *Store {
	s := &Store{pool: pool, shared: shared, box: box, tickets: ticketStore, log: log}
	s.notified = pg.NewLoader(pg.MaxReads, pg.BatchLog(log, "Slack status reads"), s.readNotified)
	return s
}
