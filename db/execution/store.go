package execution

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/durable"
	"countersign/db/faults"
	"countersign/db/tickets"
)

// Config configures a Store. All fields but LogKey are required.
type Config struct {
	Pool       *pgxpool.Pool
	Shared     *pgxpool.Pool // for batches
	Tickets    *tickets.Store
	Signer     *audit.Signer
	Signatures *auditlog.Own
	Trusted    audit.Keyring   // the keys that may sign events
	LogKey     audit.PublicKey // certifies former event keys
	Now        func() time.Time
	Logger     *slog.Logger
}

// Store claims and ends calls, and tracks workers and processes.
type Store struct {
	pool         *pgxpool.Pool
	shared       *pgxpool.Pool
	tickets      *tickets.Store
	signer       *audit.Signer
	signatures   *auditlog.Own
	trusted      audit.Keyring
	log          *slog.Logger
	clock        *clock
	killSwitch   *killSwitch
	status       atomic.Pointer[cachedStatus]
	restoredAt   atomic.Pointer[time.Time] // as the latest stopState has it
	statusPoller durable.Poller[storedStatus]
	config       atomic.Pointer[string] // the configuration digest that this process last reported, or nil
	upstreams    upstreamHistory
	access       *accessLog
	pending      pendingCache
	observations *faults.Memory
}

// New returns a Store.
func New(c Config) *Store {
	s := &Store{
		pool: c.Pool, shared: c.Shared, tickets: c.Tickets, signer: c.Signer, signatures: c.Signatures, trusted: c.Trusted, log: c.Logger,
		clock: newClock(c.Now), killSwitch: &killSwitch{trusted: c.Trusted, log: c.LogKey},
		observations: faults.NewMemory(),
	}
	s.access = newAccessLog(s)
	return s
}

// Loops returns the background loops of s. Each runs until its context ends.
func Loops(s *Store) []func(context.Context) {
	return []func(context.Context){s.statusLoop, s.access.flushLoop}
}
