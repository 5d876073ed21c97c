package egress

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"
)

// maxUnusedAge is how long an unused connection is trusted. Servers close idle connections, and a request that is
// written at that moment may or may not have been read.
const maxUnusedAge = 2 * time.Second

// certificateWait is how long a server gets to reject our certificate. In TLS 1.3 it checks the certificate after the
// client's handshake has finished, and need not confirm that it accepts it.
const certificateWait = 100 * time.Millisecond

// ticketSignal is a session cache that only signals the first session ticket (RFC 8446 section 4.6.1). Most servers
// send one once they have accepted our certificate. No session is ever resumed.
type ticketSignal struct {
	once  sync.Once
	known chan struct{}
}

// Get implements tls.ClientSessionCache. It never finds a session.
func (*ticketSignal) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

// Put implements tls.ClientSessionCache. A nil ticket is an eviction.
func (c *ticketSignal) Put(_ string, ticket *tls.ClientSessionState) {
	if ticket != nil {
		c.once.Do(func() { close(c.known) })
	}
}

// Connection is an open connection for one call, on which nothing has been sent. It is not safe for concurrent use.
type Connection struct {
	executor *Executor
	conn     *idleConn // nil once it is used or closed
}

// Connect opens a call's connection early, so that an unreachable upstream is found before the send intent is
// committed. It completes the proxy's tunnel and the TLS handshake, and sends nothing of the request. If it fails, the
// Outcome is NotSent.
//
// The caller must close the connection, even after passing it to Do.
func (e *Executor) Connect(ctx context.Context, up Upstream) (*Connection, Outcome) {
	c := &Connection{executor: e}
	if outcome := c.renew(ctx, up); outcome.Err != nil {
		return nil, outcome
	}
	return c, Outcome{}
}

// renew opens a new connection, unless the current one is usable.
func (c *Connection) renew(ctx context.Context, up Upstream) Outcome {
	if c.Stands() {
		return Outcome{}
	}
	c.Close()
	if err := CheckUpstream(up); err != nil {
		return notSent(ErrorInvalid, fmt.Errorf("connect to upstream %s: %w", up.Name, err))
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(up.Timeout, defaultUpstreamTimeout))
	defer cancel()
	x, accepted := c.executor.exchange(up), &ticketSignal{known: make(chan struct{})}
	if len(up.ClientCertificates) > 0 {
		x.tls.ClientSessionCache = accepted
	}
	conn, err := x.connect(ctx, "tcp", net.JoinHostPort(up.BaseURL.Hostname(), effectivePort(up.BaseURL)), up.BaseURL.Scheme == "https")
	if err != nil {
		return failed(x, up, scrubberOf(up), x.tunnel.blame(withCause(ctx, err)))
	}
	c.conn = watchIdle(conn, c.executor.now)
	if over, ok := conn.(*tls.Conn); ok && len(up.ClientCertificates) > 0 && over.ConnectionState().Version >= tls.VersionTLS13 {
		if err := c.conn.awaitClose(ctx, c.executor.certificateWait, accepted.known); isCertificateRefused(err) {
			c.Close()
			return failed(x, up, scrubberOf(up), err)
		}
	}
	return Outcome{}
}

// Stands reports whether the connection is still usable. Otherwise Do opens another one.
func (c *Connection) Stands() bool { return c.conn != nil && c.conn.usable() }

// take transfers the connection to the caller. It returns nil if there is none.
func (c *Connection) take() (conn *idleConn) {
	if c != nil {
		conn, c.conn = c.conn, nil
	}
	return conn
}

// Close ends the connection unless a call has used it.
func (c *Connection) Close() {
	if conn := c.take(); conn != nil {
		_ = conn.Close()
	}
}

// idleConn is a connection on which no request has been sent. It reads ahead, to notice when the server closes it.
type idleConn struct {
	net.Conn
	now      func() time.Time
	since    time.Time
	readDone chan struct{} // closed once first and err are set
	first    []byte
	err      error
}

func watchIdle(conn net.Conn, now func() time.Time) *idleConn {
	c := &idleConn{Conn: conn, now: now, since: now(), readDone: make(chan struct{})}
	go func() {
		defer close(c.readDone)
		b := make([]byte, 1)
		n, err := conn.Read(b)
		c.first, c.err = b[:n], err
	}()
	return c
}

// usable reports whether the connection is recent and not known to be closed.
func (c *idleConn) usable() bool {
	select {
	case <-c.readDone:
		if c.err != nil {
			return false
		}
	default:
	}
	return c.now().Sub(c.since) < maxUnusedAge
}

// awaitClose waits up to within for the server to close the connection, and returns the read error. It returns nil if
// the time passes or accepted is closed.
func (c *idleConn) awaitClose(ctx context.Context, within time.Duration, accepted <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	select {
	case <-c.readDone:
		return c.err
	case <-accepted:
		return nil
	case <-ctx.Done():
		return nil
	}
}

// Read returns the byte that was read ahead, and then reads from the connection.
func (c *idleConn) Read(b []byte) (int, error) {
	<-c.readDone
	if n := copy(b, c.first); n > 0 {
		c.first = c.first[n:]
		return n, nil
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.Conn.Read(b)
}
