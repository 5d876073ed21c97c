package callbacks

import (
	"log/slog"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/concurrency/batch"
	"countersign/internal/envelope"
)

// Config configures a Store. All fields but PublicURL and Directory are required.
type Config struct {
	Pool      *pgxpool.Pool
	Shared    *pgxpool.Pool // for batches
	Outbox    tickets.Outbox
	Box       *envelope.Box
	Tickets   *tickets.Store
	Execution *execution.Store
	AuditLog  *auditlog.Store
	PublicURL string // the prefix of links in callbacks
	Directory func() approvals.Directory
	Logger    *slog.Logger
}

// Store reads and writes deliveries and endpoints.
type Store struct {
	pool      *pgxpool.Pool
	shared    *pgxpool.Pool
	outbox    tickets.Outbox
	box       *envelope.Box
	tickets   *tickets.Store
	execution *execution.Store
	auditlog  *auditlog.Store
	publicURL string
	directory func() approvals.Directory
	log       *slog.Logger
	successes successCounts

	claims *batch.Batcher[*claimRequest]
}

// New returns a Store.
func New(c Config) *Store {
	s := &Store{
		pool: c.Pool, shared: c.Shared, outbox: c.Outbox, box: c.Box, tickets: c.Tickets, execution: c.Execution,
		auditlog: c.AuditLog, publicURL: c.PublicURL, directory: c.Directory, log: c.Logger,
	}
	s.claims = s.newClaimBatcher()
	return s
}

// Hook returns the hook that must run for every transition to keep the delivery tables current.
func Hook(s *Store) tickets.Hook { return tickets.Hook{Write: s.callbackHook} }

// QueuedClaims counts the callback claims that wait for a batch. Tests use it.
func QueuedClaims(s *Store) int { return s.claims.Len() }
