package durable

import (
	"context"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"
)

// reconnectPause is how long a pool opens no connection after one has led to a read-only server. Each query would
// otherwise open its own, and keep that server busy with logins.
const reconnectPause = 500 * time.Millisecond

// Options configures [NewPool].
type Options struct {
	// Unconfirmed passes responses on without waiting for the standby. Use it only for data whose loss is harmless.
	Unconfirmed bool
}

// NewPool opens a guarded pool. It adds its hooks to config, and keeps the existing ones.
//
// The pool refuses read-only servers from the moment that it has seen a writable one. A command that only reads can
// therefore still be pointed at a standby.
func NewPool(ctx context.Context, config *pgxpool.Config, o Options) (*pgxpool.Pool, error) {
	state := &poolState{confirms: !o.Unconfirmed}
	prepare := config.BeforeConnect
	config.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		if state.readOnlyAt.within(reconnectPause) {
			return ErrReadOnly
		}
		state.attachGuard(c)
		if prepare == nil {
			return nil
		}
		return prepare(ctx, c)
	}
	setUp, keep := config.AfterConnect, config.AfterRelease
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		if setUp != nil {
			if err := setUp(ctx, conn); err != nil {
				return err
			}
		}
		guardOf(conn).start(conn.PgConn().Conn())
		return conn.Ping(ctx) // the guard checks the server with its first response
	}
	config.ShouldPing = shouldPing
	acquire := config.PrepareConn
	config.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
		_, guardOf(conn).unconfirmed = ctx.(unconfirmed)
		if acquire == nil {
			return true, nil
		}
		return acquire(ctx, conn)
	}
	config.AfterRelease = func(conn *pgx.Conn) bool {
		if guardOf(conn).refusedWrite {
			return false // a new connection may lead to the new primary
		}
		guardOf(conn).unconfirmed = true // no caller gets the results of keep
		return keep == nil || keep(conn)
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	key := weak.Make(pool)
	states.Store(key, state)
	runtime.AddCleanup(pool, states.Delete, any(key))
	return pool, nil
}

// shouldPing reports whether an idle connection is tested before its use. pgx does so after a second, which would double
// the statements of a loop that polls every second or two.
func shouldPing(ctx context.Context, conn pgxpool.ShouldPingParams) bool {
	if _, polling := ctx.(unconfirmed); polling {
		return conn.IdleDuration > 3*time.Second
	}
	return conn.IdleDuration > time.Second
}

// poolState is what the connections of a pool have learned about the database.
type poolState struct {
	confirms bool

	wasWritable atomic.Bool // some connection has led to a server that accepted writes
	synchronous atomic.Bool // the server that was checked last has a synchronous standby
	// readOnlyAt is when a server was last refused as read-only, if no writable one was seen since.
	readOnlyAt moment
	// unconfirmedSince is when a connection began to wait for the standby, if no wait has succeeded since.
	unconfirmedSince moment
	// diskFullAt is the time of the last error about a full disk, and diskProbedAt that of the last successful probe.
	diskFullAt, diskProbedAt moment
}

// states maps a weak pointer to a pool to its *poolState.
var states sync.Map

// stateOf returns the state of a pool. It is empty for a pool that does not come from NewPool.
func stateOf(pool *pgxpool.Pool) *poolState {
	if state, ok := states.Load(weak.Make(pool)); ok {
		return state.(*poolState)
	}
	return &poolState{}
}

const guardKey = "countersign guard"

func guardOf(conn *pgx.Conn) *guard { return conn.PgConn().CustomData()[guardKey].(*guard) }

// attachGuard puts a guard between pgx and the connection that is made with c. The guard reads after TLS has decrypted.
func (s *poolState) attachGuard(c *pgx.ConnConfig) {
	var g *guard // of the latest attempt: pgx may try several hosts
	build, register, survives := c.BuildFrontend, c.AfterConnect, c.OnPgError
	c.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		g = newGuard(s, r, w)
		return build(g, w)
	}
	c.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[guardKey] = g
		if register == nil {
			return nil
		}
		return register(ctx, conn)
	}
	c.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		g.noteError(err.Code)
		return survives == nil || survives(conn, err)
	}
}

// ConfirmReplicaRead returns once the synchronous standby has everything that a read replica can have returned so far. A
// replica may be ahead of that standby. Without a synchronous standby, it does nothing.
func ConfirmReplicaRead(ctx context.Context, primary *pgxpool.Pool) error {
	if !stateOf(primary).synchronous.Load() {
		return nil
	}
	_, err := primary.Exec(ctx, `SELECT`)
	return err
}

// moment is a time that goroutines share. Its zero value is unset.
type moment struct{ at atomic.Pointer[time.Time] }

func (m *moment) set()        { m.at.Store(new(now())) }
func (m *moment) setIfUnset() { m.at.CompareAndSwap(nil, new(now())) }
func (m *moment) unset()      { m.at.Store(nil) }

// within reports whether the moment is set, and less than d ago.
func (m *moment) within(d time.Duration) bool {
	at := m.at.Load()
	return at != nil && now().Sub(*at) < d
}

// olderThan reports whether the moment is set, and at least d ago.
func (m *moment) olderThan(d time.Duration) bool {
	at := m.at.Load()
	return at != nil && now().Sub(*at) >= d
}

func now() time.Time { return time.Now() } //nolint:forbidigo // only for ages, measured with the monotonic clock
