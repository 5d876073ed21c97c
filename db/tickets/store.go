package tickets

import (
	"context"
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/accounts"
	"countersign/db/auditlog"
	"countersign/db/feed"
	"countersign/db/pg"
	"countersign/internal/concurrency/batch"
	"countersign/internal/envelope"
	"countersign/internal/lru"
)

// Config configures a Store. All fields are required.
type Config struct {
	Pool       *pgxpool.Pool
	Shared     *pgxpool.Pool // for batches
	Standby    *pg.Standby
	Outbox     Outbox
	Box        *envelope.Box
	Signer     *audit.Signer
	Signatures *auditlog.Own
	AuditLog   *auditlog.Store
	Accounts   *accounts.Store
	Feed       *feed.Store
	Committed  func(approvals.Transition) // called for every transition after its commit
	Logger     *slog.Logger
	Committers int // how many batches of submits run at once
	Queue      int // how many submits may be queued
}

// Store reads and writes tickets.
type Store struct {
	pool       *pgxpool.Pool
	shared     *pgxpool.Pool
	standby    *pg.Standby
	outbox     Outbox
	box        *envelope.Box
	signer     *audit.Signer
	signatures *auditlog.Own
	auditlog   *auditlog.Store
	accounts   *accounts.Store
	feed       *feed.Store
	committed  func(approvals.Transition)
	log        *slog.Logger
	quotas     *quotas
	cache      ticketCache
	digests    digestCache
	hooks      []Hook // run for every transition
	choosers   []PlanChooser

	submits *submitQueue
	changes *batch.Batcher[*Change]
	loader  pg.Loader[string, approvals.Ticket]
}

// New returns a Store.
func New(c Config) *Store {
	s := &Store{
		pool: c.Pool, shared: c.Shared, standby: c.Standby, outbox: c.Outbox, box: c.Box, signer: c.Signer, signatures: c.Signatures,
		auditlog: c.AuditLog, feed: c.Feed, committed: c.Committed, log: c.Logger, quotas: newQuotas(), cache: newTicketCache(),
		digests: lru.New[digestKey, cachedCall](cachedDigests), accounts: c.Accounts,
	}
	s.submits = newSubmitQueue(c.Committers, c.Queue, pg.BatchLog(s.log, "submits"), s.commitSubmits)
	s.changes = s.newChangeBatcher()
	s.loader = pg.NewLoader(pg.MaxTicketReads, pg.BatchLog(s.log, "ticket reads"), s.readTickets)
	return s
}

// AddHooks adds hooks that run for every transition, in order. Call it before s is used.
func AddHooks(s *Store, hooks ...Hook) { s.hooks = append(s.hooks, hooks...) }

// Loops returns the background loops of s. Each runs until its context ends.
func Loops(s *Store) []func(context.Context) {
	return []func(context.Context){s.quotas.expireLoop, s.cache.purgeLoop}
}

// Close finishes the submits in progress. Later submits get pg.ErrUnavailable.
func Close(s *Store) { s.submits.close() }

// QueuedChanges counts the changes that wait for a batch. Tests use it.
func QueuedChanges(s *Store) int { return s.changes.Len() }

// PurgeCache empties the ticket cache. Tests use it.
func PurgeCache(s *Store) { s.cache.Purge() }
