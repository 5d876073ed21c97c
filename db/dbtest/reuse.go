package dbtest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/db/pg"
)

// reusable is a migrated database and its pool, which tests use in turn. Most of the cost of a test would be creating
// the database and filling the catalog and plan caches of its connections.
type reusable struct {
	url       string
	pool      *pgxpool.Pool // nil until a test asks for it
	cleaner   *pgx.Conn     // nil until the first reset
	poolInUse bool          // a test is using the pool
	acquired  int64         // the pool's acquire count when the last test ended

	warm bool // it was reset before, so the next reset has warm caches and measures the machine's speed
}

// databases has the free databases, and those in use by URL.
var databases = struct {
	mu    sync.Mutex
	free  []*reusable
	inUse map[string]*reusable
}{inUse: map[string]*reusable{}}

// Database returns the owner's URL of a migrated, empty database. If the test fails, the database is kept for inspection.
func Database(tb testing.TB) string {
	tb.Helper()
	l := acquire(tb)
	tb.Logf("database: %s", l.url)
	tb.Cleanup(func() { l.release(tb) })
	return l.url
}

func acquire(tb testing.TB) *reusable {
	tb.Helper()
	m := sharedFactory(tb)
	for l := takeFree(); l != nil; l = takeFree() {
		began := time.Now() //nolint:forbidigo // measures the machine's speed
		err := l.reset(m.fingerprint)
		if err == nil {
			if l.warm {
				recordSpeed(time.Since(began), usualReset) //nolint:forbidigo // as above
			}
			l.warm = true
			return l.markInUse()
		}
		tb.Logf("a database cannot be reused: %v", err)
		require.NoError(tb, l.drop(m))
	}
	began := time.Now() //nolint:forbidigo // as above
	dsn, err := m.clone(context.Background(), m.template)
	require.NoError(tb, err)
	if slowness.Load() == 0 {
		recordSpeed(time.Since(began), usualClone) //nolint:forbidigo // as above
	}
	return (&reusable{url: dsn}).markInUse()
}

func takeFree() *reusable {
	databases.mu.Lock()
	defer databases.mu.Unlock()
	last := len(databases.free) - 1
	if last < 0 {
		return nil
	}
	l := databases.free[last]
	databases.free = databases.free[:last]
	return l
}

func (l *reusable) markInUse() *reusable {
	databases.mu.Lock()
	defer databases.mu.Unlock()
	databases.inUse[l.url] = l
	return l
}

func (l *reusable) release(tb testing.TB) {
	tb.Helper()
	databases.mu.Lock()
	delete(databases.inUse, l.url)
	keep := l.pool != nil && !tb.Failed()
	if keep {
		databases.free = append(databases.free, l)
	}
	databases.mu.Unlock()
	switch {
	case keep:
	case tb.Failed():
		l.close()
	default: // without warm connections, a new database is as good
		require.NoError(tb, l.drop(sharedFactory(tb)))
	}
}

func (l *reusable) close() {
	if l.pool != nil {
		l.pool.Close()
	}
	if l.cleaner != nil {
		_ = l.cleaner.Close(context.Background()) // a test may have ended its session
	}
}

func (l *reusable) drop(m *factory) error {
	l.close()
	return m.drop(context.Background(), l.url)
}

// poolOf returns the pool of a reusable database, or nil if it is already in use.
func poolOf(tb testing.TB, url string) *pgxpool.Pool {
	tb.Helper()
	databases.mu.Lock()
	defer databases.mu.Unlock()
	l := databases.inUse[url]
	if l == nil || l.poolInUse {
		return nil
	}
	if l.pool == nil {
		var err error
		// The pool outlives the test. With generic plans, each connection plans a statement once.
		l.pool, err = pg.Open(context.Background(), pg.PoolConfig{URL: url, MaxConns: maxConns, Generic: true})
		require.NoError(tb, err, "connect to the test database")
	}
	l.poolInUse = true
	tb.Cleanup(func() { l.releasePool(tb) })
	return l.pool
}

// releasePool waits until all connections are released, as closing the pool would.
func (l *reusable) releasePool(tb testing.TB) {
	tb.Helper()
	Eventually(tb, "the test has released its connections", func() bool {
		stat := l.pool.Stat()
		return stat.AcquiredConns()+stat.ConstructingConns() == 0
	})
	databases.mu.Lock()
	defer databases.mu.Unlock()
	l.poolInUse, l.acquired = false, l.pool.Stat().AcquireCount()
	if l.pool.Stat().TotalConns() == 0 { // the test closed the pool or ended all its connections
		l.pool.Close()
		l.pool = nil
	}
}

// Tidy drops the databases that were kept for reuse. Main calls it at the end. Call it earlier to check for leaked goroutines.
func Tidy() error {
	databases.mu.Lock()
	free := databases.free
	databases.free = nil
	databases.mu.Unlock()
	global.once.Do(func() {}) // prevents a later factory
	if global.factory == nil {
		return nil
	}
	var errs []error
	for _, l := range free {
		errs = append(errs, l.drop(global.factory))
	}
	global.factory.pool.Close()
	return errors.Join(append(errs, global.factory.reservation.Close(context.Background()))...)
}
