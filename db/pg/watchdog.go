package pg

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/db/pgadmin"
	"countersign/internal/deadline"
)

const (
	// responseTimeout is how long a connection waits for a response before the watchdog checks its session. checkInterval is
	// the shortest time between two checks of a pool, and checkTimeout bounds its queries.
	responseTimeout = 3 * time.Second
	checkInterval   = time.Second
	checkTimeout    = 5 * time.Second
	// maxClosedConns is how many closed connections are remembered, because Postgres may still have their sessions.
	maxClosedConns = 64
)

// session identifies a backend by its pid and start time, because pids are reused. sessionName computes it from a row
// of pg_stat_activity.
type session = string

const sessionName = `pid || ' ' || extract(epoch FROM backend_start)`

// watchdog closes the half-open connections of a pool (RFC 9293 section 3.5.1) that a failover or a firewall leaves. TCP
// detects them after 15 minutes, or never behind a proxy, and a deadline cannot tell them from slow statements. So the
// watchdog asks Postgres, on a new connection, whether their sessions are gone or are waiting for the client.
type watchdog struct {
	config   *pgx.ConnConfig // without the watchdog's hooks
	log      *slog.Logger
	checking sync.Mutex // held until checkInterval after a check

	mu    sync.Mutex
	conns []*watchedConn // oldest first
}

// installWatchdog installs a watchdog for all connections made with c. They must all lead to the same server.
func installWatchdog(c *pgx.ConnConfig, log *slog.Logger) {
	d := &watchdog{config: c.Copy(), log: log}
	d.config.Tracer = nil
	c.AfterConnect = d.register
	c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := d.config.DialFunc(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &watchedConn{Conn: conn}, nil
	}
}

// register queries the session of a new connection and starts watching it. The pid from the startup message is not
// enough, because a pooler makes it up.
func (d *watchdog) register(ctx context.Context, c *pgconn.PgConn) error {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(checkTimeout))
	defer cancel()
	r := c.ExecParams(ctx, `SELECT `+sessionName+` FROM pg_stat_get_activity(pg_backend_pid())`, nil, nil, nil, nil).Read()
	if r.Err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%w (%w)", pgadmin.ErrPoolerFull, r.Err)
	}
	if _, refused := errors.AsType[*pgconn.PgError](r.Err); r.Err != nil && (!refused || c.IsClosed()) {
		return fmt.Errorf("query the session id: %w", r.Err)
	}
	conn := c.Conn()
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	// Connections are not watched if the login cannot see its own sessions.
	if w, ok := conn.(*watchedConn); ok && len(r.Rows) == 1 && len(r.Rows[0][0]) > 0 {
		w.session = session(r.Rows[0][0])
		w.pooled = !strings.HasPrefix(w.session, fmt.Sprint(c.PID(), " "))
		w.watch(func() { d.onOverdue(context.WithoutCancel(ctx)) })
		d.add(w)
	}
	return nil
}

func (d *watchdog) add(w *watchedConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, closed := len(d.conns)-1, 0; i >= 0; i-- {
		if !d.conns[i].closed.Load() {
			continue
		}
		if closed++; closed > maxClosedConns {
			d.conns = slices.Delete(d.conns, i, i+1)
		}
	}
	d.conns = append(d.conns, w)
}

// onOverdue runs a check, unless one ran recently. If Postgres cannot be queried, it only logs that.
func (d *watchdog) onOverdue(ctx context.Context) {
	if !d.checking.TryLock() {
		return
	}
	defer time.AfterFunc(checkInterval, d.checking.Unlock)
	if err := d.closeDeadConns(ctx); err != nil {
		d.log.WarnContext(ctx, "a database response is overdue, and checking its session failed", slog.Any("error", err))
	}
}

// closeDeadConns closes the connections that wait for a response which Postgres is not working on. If there is one, it also
// closes the idle connections, which are probably dead too and would each delay a request. It terminates their
// sessions, which may hold locks.
func (d *watchdog) closeDeadConns(ctx context.Context) error {
	counts := d.bytesRead()
	config := d.config.Copy()
	tryRespondingHostFirst(config)
	conn, err := pgx.ConnectConfig(ctx, config) // each host has its own timeout, so a frozen one does not hide the next
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(checkTimeout))
	defer cancel()
	defer conn.Close(ctx) //nolint:errcheck // the work is done
	var busy []session
	if err := conn.QueryRow(ctx, `SELECT ARRAY(SELECT `+sessionName+` FROM pg_stat_get_activity(NULL) WHERE backend_start IS NOT NULL
		AND (wait_event_type IS DISTINCT FROM 'Client' OR state_change > clock_timestamp() - $1::interval))`, responseTimeout/2).Scan(&busy); err != nil {
		return err
	}
	if len(busy) == 0 {
		return errors.New("the login cannot see its own sessions in pg_stat_activity")
	}
	var silent []*watchedConn
	for w, before := range counts {
		if w.bytesRead.Load() == before && !slices.Contains(busy, w.session) {
			silent = append(silent, w)
		}
	}
	if !slices.ContainsFunc(silent, (*watchedConn).isLate) {
		return nil
	}
	return d.terminate(ctx, conn, silent)
}

// bytesRead returns how many bytes each connection has read.
func (d *watchdog) bytesRead() map[*watchedConn]int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	counts := make(map[*watchedConn]int64, len(d.conns))
	for _, w := range d.conns {
		if !w.pooled || !w.closed.Load() {
			counts[w] = w.bytesRead.Load()
		}
	}
	return counts
}

func (d *watchdog) terminate(ctx context.Context, conn *pgx.Conn, conns []*watchedConn) error {
	d.log.WarnContext(ctx, "replacing database connections that stopped responding")
	sessions := make([]session, len(conns))
	for i, w := range conns {
		sessions[i] = w.session
		_ = w.Close() // it may be closed already
	}
	_, err := conn.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_stat_get_activity(NULL) WHERE `+sessionName+` = ANY($1)`, sessions)
	return err
}
