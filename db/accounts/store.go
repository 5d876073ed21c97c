// Package accounts stores the register of accounts, and caches it for the process.
//
// An act is judged by the register of its time. So a transaction that stores an act takes a shared lock before it reads
// the clock, and the register is written under the exclusive one.
package accounts

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals/register"
	"countersign/db/auditlog"
	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/internal/envelope"
)

const (
	// sealName and the version are the context of the encryption. So a copy of an earlier row does not count.
	sealName = "account_register"
	lockKey  = `hashtextextended('countersign/register', 0)`
	// Pin is a condition that always holds. It keeps the register as it is until the transaction ends.
	Pin = `pg_advisory_xact_lock_shared(` + lockKey + `) IS NOT NULL`
	// Version is the hash of the latest event. Its number could repeat after a restore. Read it in a statement after [Pin].
	Version = `coalesce((SELECT encode(hash, 'hex') FROM service_events
		WHERE stream = '` + register.Stream + `' AND seq IS NOT NULL ORDER BY seq DESC LIMIT 1), '')`
	selectVersion = `SELECT ` + Version
	selectSealed  = selectVersion + `, (SELECT sealed FROM account_register)`
)

// Store reads and writes the register.
type Store struct {
	// Cache is empty until [Store.Load].
	Cache register.Cache

	pool     *pgxpool.Pool
	box      *envelope.Box
	auditlog *auditlog.Store
}

// New returns a Store.
func New(pool *pgxpool.Pool, box *envelope.Box, auditLog *auditlog.Store) *Store {
	s := &Store{pool: pool, box: box, auditlog: auditLog}
	s.Cache.Refresh = s.Refresh
	return s
}

// rowQuerier is a pool or a transaction.
type rowQuerier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// Load fills the cache. From then on, transactions on tickets keep it current.
func (s *Store) Load(ctx context.Context) error { return pg.Classify(s.load(ctx, s.pool)) }

// Refresh makes a filled cache current. It does not wait for a standby, because each act compares the version again.
func (s *Store) Refresh(ctx context.Context) error {
	if s.Cache.Load() == nil {
		return nil
	}
	ctx = durable.Unconfirmed(ctx)
	var version string
	if err := s.pool.QueryRow(ctx, selectVersion).Scan(&version); err != nil {
		return pg.Classify(fmt.Errorf("read the version of the register: %w", err))
	}
	return pg.Classify(s.LoadIfChanged(ctx, s.pool, version))
}

// QueuePin queues the statements that keep the register as it is until tx ends. Call the result after they have run, to make
// the cache current. With needed false, or an empty cache, it queues nothing.
func (s *Store) QueuePin(tx pgx.Tx, b *pgx.Batch, needed bool) (finish func(context.Context) error) {
	if !needed || s.Cache.Load() == nil {
		return func(context.Context) error { return nil }
	}
	var version string
	b.Queue(`SELECT ` + Pin)
	b.Queue(selectVersion).QueryRow(func(row pgx.Row) error { return row.Scan(&version) })
	return func(ctx context.Context) error { return s.LoadIfChanged(ctx, tx, version) }
}

// LoadIfChanged makes a filled cache current, given the value of [Version].
func (s *Store) LoadIfChanged(ctx context.Context, from rowQuerier, version string) error {
	if cached := s.Cache.Load(); cached == nil || (cached.Version == version && !cached.Unreadable) {
		return nil
	}
	return s.load(ctx, from)
}

// load reads the register into the cache. It reads again if another read has overtaken it.
func (s *Store) load(ctx context.Context, from rowQuerier) error {
	for {
		cached := s.Cache.Load()
		var version string
		var sealed []byte
		if err := from.QueryRow(ctx, selectSealed).Scan(&version, &sealed); err != nil {
			return fmt.Errorf("read the register: %w", err)
		}
		read := open(s.box, version, sealed)
		// A process keeps its copy of a register that is damaged later, and can then store it again.
		known := cached != nil && cached.Version == version && (read.Unreadable || !cached.Unreadable)
		if known || s.Cache.CompareAndSwap(cached, read) {
			return nil
		}
	}
}

func open(box *envelope.Box, version string, sealed []byte) *register.Register {
	r := &register.Register{Version: version}
	if version == "" {
		return r
	}
	plain, err := box.Open(sealed, sealName, version)
	if err != nil || json.Unmarshal(plain, r) != nil {
		return &register.Register{Version: version, Unreadable: true}
	}
	return r
}
