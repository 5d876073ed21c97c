package db

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/accounts"
	"countersign/db/auditlog"
	"countersign/db/callbacks"
	"countersign/db/durable"
	"countersign/db/execution"
	"countersign/db/feed"
	"countersign/db/incidents"
	"countersign/db/keys"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/retention"
	"countersign/db/sessions"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/envelope"
	"countersign/migrations"
)

// Config configures a Store.
type Config struct {
	// Pool connects to a migrated database. Required.
	Pool *pgxpool.Pool
	// Standby connects to a replica, which may serve lists, searches and figures. Nil: Pool serves them.
	Standby *pgxpool.Pool
	// MostBehind is the largest replication lag at which Standby is used; 0 means ten seconds.
	MostBehind time.Duration
	// Shared is the pool for batched writes and reads, so that they do not wait behind other queries. Nil: Pool.
	Shared *pgxpool.Pool
	// Outbox enqueues the jobs of each transition. Required.
	Outbox tickets.Outbox
	// Box encrypts calls, results and callbacks. Required.
	Box *envelope.Box
	// Signer signs every event, with a key that the database does not hold. Required.
	Signer *audit.Signer
	// EventKeys are the public keys of other processes that sign events. A call is made only
	// if all events of its ticket are signed by one of them, or by Signer.
	EventKeys []audit.PublicKey
	// LogKey is the public key of the audit log. It certifies former event keys that EventKeys does not list. The zero
	// key certifies none.
	LogKey audit.PublicKey
	// PublicURL is the prefix of links in callbacks, without a trailing slash.
	PublicURL string
	// Directory returns the people by whose names callbacks' texts call them. It must not block. Nil: by their stored names.
	Directory func() approvals.Directory
	// Committed is called for every transition after its commit. It must not block. It may be nil.
	Committed func(approvals.Transition)
	// Now is the clock of this process. Nil: the system clock.
	Now func() time.Time
	// Logger: nil means slog.Default().
	Logger *slog.Logger
	// Committers is how many batches of submits run at once; 0 means 2.
	Committers int
	// Queue is how many submits may be queued, and separately how many superseding submits may be in
	// progress; 0 means 1024. A submit gets ErrOverloaded if the queue is full, or if its caller's
	// oldest submit has waited two seconds. A caller with nothing queued is always accepted.
	Queue int
}

// Store reads and writes tickets and their related data. It is safe for concurrent use. Close it when done.
//
// Most of its methods come from the embedded stores. The package comment lists them.
type Store struct {
	*ticketStore
	*executionStore
	*callbackStore
	*slackStore
	*auditStore
	*feedStore
	*retentionStore
	*sessionStore
	*keyStore
	*reportStore
	*incidentStore

	pool     *pgxpool.Pool
	shared   *pgxpool.Pool
	own      *auditlog.Own
	accounts *accounts.Store
	keyUses  keyUses
	stop     context.CancelFunc
	running  sync.WaitGroup
}

// These aliases give the embedded fields of Store distinct, unexported names.
type (
	ticketStore    = tickets.Store
	executionStore = execution.Store
	callbackStore  = callbacks.Store
	slackStore     = slackstate.Store
	auditStore     = auditlog.Store
	feedStore      = feed.Store
	retentionStore = retention.Store
	sessionStore   = sessions.Store
	keyStore       = keys.Store
	reportStore    = reports.Store
	incidentStore  = incidents.Store
)

// New starts a store. Its background loops run until Close.
func New(c Config) (*Store, error) {
	if c.Pool == nil || c.Outbox == nil || c.Box == nil || c.Signer == nil {
		return nil, errors.New("db.New: Pool, Outbox, Box and Signer are required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Committed == nil {
		c.Committed = func(approvals.Transition) {}
	}
	if c.Now == nil {
		c.Now = time.Now //nolint:forbidigo // the default clock
	}
	signerKey, err := audit.ParsePublicKey(c.Signer.Public())
	if err != nil {
		return nil, fmt.Errorf("db.New: %w", err)
	}
	trusted := audit.NewKeyring(append([]audit.PublicKey{signerKey}, c.EventKeys...)...)
	standby := pg.NewStandby(c.Pool, c.Standby, c.MostBehind, c.Logger)
	s := compose(c, standby, trusted)
	loops := slices.Concat(feed.Loops(s.feedStore), execution.Loops(s.executionStore), tickets.Loops(s.ticketStore))
	if c.Standby != nil {
		loops = append(loops, standby.Follow)
	}
	s.start(loops)
	return s, nil
}

// compose builds the stores, each after those that it uses.
func compose(c Config, standby *pg.Standby, trusted audit.Keyring) *Store {
	shared := cmp.Or(c.Shared, c.Pool)
	s := &Store{pool: c.Pool, shared: shared, own: auditlog.NewOwn(auditlog.OwnEvents)}
	s.auditStore = auditlog.New(c.Pool, standby, c.Signer, s.own)
	s.accounts = accounts.New(c.Pool, c.Box, s.auditStore)
	s.feedStore = feed.New(c.Pool, shared, c.Logger)
	s.ticketStore = tickets.New(tickets.Config{
		Pool: c.Pool, Shared: shared, Standby: standby, Outbox: c.Outbox, Box: c.Box, Signer: c.Signer, Signatures: s.own,
		AuditLog: s.auditStore, Accounts: s.accounts, Feed: s.feedStore, Committed: c.Committed, Logger: c.Logger,
		Committers: cmp.Or(c.Committers, 2), Queue: cmp.Or(c.Queue, 1024),
	})
	s.executionStore = execution.New(execution.Config{
		Pool: c.Pool, Shared: shared, Tickets: s.ticketStore, Signer: c.Signer, Signatures: s.own, Trusted: trusted, LogKey: c.LogKey,
		Now: c.Now, Logger: c.Logger,
	})
	s.callbackStore = callbacks.New(callbacks.Config{
		Pool: c.Pool, Shared: shared, Outbox: c.Outbox, Box: c.Box, Tickets: s.ticketStore, Execution: s.executionStore,
		AuditLog: s.auditStore, PublicURL: c.PublicURL, Directory: c.Directory, Logger: c.Logger,
	})
	s.slackStore = slackstate.New(c.Pool, shared, c.Box, s.ticketStore, c.Logger)
	s.retentionStore = retention.New(c.Pool)
	s.sessionStore = sessions.New(c.Pool, c.Box, s.auditStore, c.Logger)
	s.keyStore = keys.New(c.Pool, c.Box, s.auditStore)
	s.reportStore = reports.New(c.Pool, standby, c.Box)
	s.incidentStore = incidents.New(c.Pool)
	tickets.AddHooks(s.ticketStore, callbacks.Hook(s.callbackStore), tickets.Hook{Write: retention.ShredHook}, tickets.Hook{Write: execution.OrderHook},
		tickets.Hook{Write: tickets.WithdrawFromBudget})
	tickets.AddPlanChoosers(s.ticketStore, tickets.ChooseByBudget, tickets.GrantChooser(s.ticketStore, execution.Prover(s.executionStore)))
	return s
}

func (s *Store) start(loops []func(context.Context)) {
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	for _, loop := range loops {
		s.running.Go(func() { loop(ctx) })
	}
}

// Close wakes all waiters and stops the background loops. It finishes the submits in progress.
// Later submits get ErrUnavailable.
func (s *Store) Close() {
	feed.Close(s.feedStore)
	tickets.Close(s.ticketStore)
	s.stop()
	s.running.Wait()
}

// Own returns the signature cache of this process.
func (s *Store) Own() *auditlog.Own { return s.own }

// Ready returns nil if the database can make a change durable and has the schema of this build. A later migration, even a
// running or failed one, belongs to the next release and does not make this process unready.
func (s *Store) Ready(ctx context.Context) error {
	if err := durable.Probe(ctx, s.pool, s.shared); err != nil {
		return fmt.Errorf("%w: %w", pg.ErrUnavailable, err)
	}
	var version int
	var dirty bool
	err := s.pool.QueryRow(ctx, `SELECT version, dirty FROM schema_migrations`).Scan(&version, &dirty)
	switch {
	case pg.NotMigrated(err):
		return errors.New("the database has no Countersign schema: run countersign migrate")
	case err != nil:
		return fmt.Errorf("%w: %w", pg.ErrUnavailable, err)
	case version < migrations.Latest || dirty && version == migrations.Latest:
		return fmt.Errorf("the database is at schema %d (dirty: %t), this build needs %d: run countersign migrate",
			version, dirty, migrations.Latest)
	}
	return nil
}
