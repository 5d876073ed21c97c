package pg

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"time"
	"weak"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/semaphore"

	"countersign/db/durable"
	"countersign/internal/deadline"
)

// Exclusively runs f under the advisory lock with this name. If the lock is taken, it skips f and returns nil.
func Exclusively(ctx context.Context, pool *pgxpool.Pool, name string, f func(context.Context) error) error {
	holders := lockHolders(pool)
	if err := holders.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("wait for a connection to hold the lock %s: %w", name, err)
	}
	defer holders.Release(1)
	conn, err := pool.Acquire(durable.Unconfirmed(ctx)) // a lock is not replicated
	if err != nil {
		return Classify(fmt.Errorf("acquire connection: %w", err))
	}
	defer conn.Release()
	var locked bool
	key := "countersign/" + name
	if err := conn.QueryRow(ctx, `SELECT CASE WHEN pg_try_advisory_lock(hashtextextended($1, 0))
		THEN set_config('idle_session_timeout', $2, false) IS NOT NULL ELSE false END`, key, lockIdleTimeout(ctx)).Scan(&locked); err != nil || !locked {
		return Classify(err)
	}
	// Unlock even if ctx has ended. If that fails, closing the connection releases the lock. Without the timeout, a
	// dead connection would keep this process from ever taking the lock again.
	defer func() {
		unlockCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(unlockTimeout))
		defer cancel()
		if _, err := conn.Exec(unlockCtx, `SELECT pg_advisory_unlock(hashtextextended($1, 0)), set_config('idle_session_timeout', NULL, false)`, key); err != nil {
			_ = conn.Conn().Close(unlockCtx)
		}
	}()
	return f(ctx)
}

// lockSemaphores maps a weak pointer to a pool to the result of lockHolders.
var lockSemaphores sync.Map

// lockHolders limits how many of a pool's connections hold a lock. The work under a lock needs other connections, so
// a small pool that is full of lock holders would deadlock.
func lockHolders(pool *pgxpool.Pool) *semaphore.Weighted {
	key := weak.Make(pool)
	holders, found := lockSemaphores.Load(key)
	if !found {
		holders, _ = lockSemaphores.LoadOrStore(key, semaphore.NewWeighted(int64(max(pool.Stat().MaxConns()-2, 1))))
		runtime.AddCleanup(pool, lockSemaphores.Delete, any(key))
	}
	return holders.(*semaphore.Weighted)
}

// lockIdleTimeout returns the idle_session_timeout, in milliseconds, that releases the lock soon after ctx's deadline. It
// is "0", no timeout, if ctx has no deadline.
func lockIdleTimeout(ctx context.Context) string {
	end, bounded := ctx.Deadline()
	if !bounded {
		return "0"
	}
	return strconv.FormatInt((max(time.Until(end), 0) + unlockTimeout).Milliseconds(), 10) //nolint:forbidigo // context deadlines use the system clock
}

// unlockTimeout bounds releasing a lock.
const unlockTimeout = 2 * time.Second
