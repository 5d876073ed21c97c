package auditlog

import (
	"context"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	blockKey = `hashtextextended('countersign/block-calls', 0)`
	// CallsBlocked is true while a signer holds, or waits for, the lock of a callBlock.
	CallsBlocked = `NOT pg_try_advisory_xact_lock_shared(` + blockKey + `)`
)

// callBlock stops upstream calls in every process until the signer has recorded a hold. It is an
// advisory lock, so it works when writes fail: on a full disk, or without a privilege.
type callBlock struct {
	mu   sync.Mutex
	conn *pgx.Conn // holds the lock; nil when released
}

// acquire takes the lock, unless calls are already stopped. The signer calls it in every round
// that finds a contradiction, which also replaces a lock that was lost with its connection.
func (b *callBlock) acquire(ctx context.Context, pool *pgxpool.Pool) error {
	var stopped bool
	if err := pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM audit_status WHERE held) OR `+CallsBlocked).Scan(&stopped); err == nil && stopped {
		return nil
	}
	b.release(ctx)
	pooled, err := pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("block calls: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conn = pooled.Hijack()
	if _, err := b.conn.Exec(ctx, `SET idle_session_timeout = 0; SELECT pg_advisory_lock(`+blockKey+`)`); err != nil {
		return fmt.Errorf("block calls: %w", err)
	}
	return nil
}

func (b *callBlock) release(ctx context.Context) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn == nil {
		return
	}
	// Closing releases the lock too, but only some time after Close has returned.
	_, _ = b.conn.Exec(ctx, `SELECT pg_advisory_unlock_all()`)
	_ = b.conn.Close(ctx)
	b.conn = nil
}

// NotCompared is true until the signer has recorded that it compared this copy of the database
// with the published checkpoints. A log that was never signed has nothing to compare.
const NotCompared = `coalesce((SELECT timeline <> server_timeline() FROM audit_status WHERE part = 'signer' AND timeline <> ''),
	EXISTS (SELECT FROM audit_checkpoints))`
