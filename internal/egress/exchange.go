package egress

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"countersign/internal/deadline"
)

// errSecondDial would mean that net/http tried to send a request again.
var errSecondDial = errors.New("an exchange may use only one connection")

// errSealed is the error of a write after the exchange was abandoned.
var errSealed = errors.New("exchange is over")

// The states of an exchange. The state changes once, by compare-and-swap, from untouched to one of the others.
const (
	untouched int32 = iota
	written         // at least one byte of the request may have left
	sealed          // no byte of the request has left, and none ever will
)

// exchange is one request on its own connection. It records whether any byte of the request was written, which decides
// between "not sent" and "unknown". httptrace cannot prove that: it reports the past, and a goroutine that is still
// running may yet write.
type exchange struct {
	guard *guard
	tls   *tls.Config
	ready *idleConn // opened by Connect; may be nil
	state atomic.Int32
	dials atomic.Int32
	// tunnel tracks the proxy's tunnel, if any. Its bytes do not count as written.
	tunnel tunnelWatch
}

// seal reports whether the request is provably unsent. If so, it also prevents any later write.
func (x *exchange) seal() bool { return x.state.CompareAndSwap(untouched, sealed) }

// transport returns a transport for this exchange alone. net/http resends a request with an Idempotency-Key if a reused
// connection fails. So no connection is reused, and a second dial is refused.
func (x *exchange) transport(ctx context.Context) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	dial := func(secure bool) func(context.Context, string, string) (net.Conn, error) {
		return func(_ context.Context, network, addr string) (net.Conn, error) {
			return x.dial(ctx, network, addr, secure)
		}
	}
	return &http.Transport{
		Proxy:                  nil,
		DialContext:            dial(false),
		DialTLSContext:         dial(true),
		DisableKeepAlives:      true,
		DisableCompression:     true,
		Protocols:              protocols,
		MaxResponseHeaderBytes: maxResponseHeaders, // includes 1xx responses
	}
}

// dial returns the exchange's only connection. It uses the exchange's context, because net/http removes the deadline
// from the one that it passes.
func (x *exchange) dial(ctx context.Context, network, addr string, secure bool) (net.Conn, error) {
	if x.dials.Add(1) > 1 {
		return nil, errSecondDial
	}
	conn, err := x.connect(ctx, network, addr, secure)
	if err != nil {
		return nil, err
	}
	if until, ok := ctx.Deadline(); ok {
		// A backstop for the context's deadline. It is later, so that the error is the context's and not a failed read.
		_ = conn.SetDeadline(until.Add(time.Second))
	}
	return x.watch(conn), nil
}

// connect returns an unused connection: the one from Connect if it is still usable, or a new one.
func (x *exchange) connect(ctx context.Context, network, addr string, secure bool) (net.Conn, error) {
	if x.ready != nil {
		if x.ready.usable() {
			return x.ready, nil
		}
		_ = x.ready.Close()
	}
	return dialUpstream(x.tunnel.attach(ctx), x.guard, x.tls, network, addr, secure)
}

// dialUpstream connects through the guard, with TLS if secure is set.
func dialUpstream(ctx context.Context, g *guard, config *tls.Config, network, addr string, secure bool) (net.Conn, error) {
	conn, err := g.dial(ctx, network, addr)
	if err != nil || !secure {
		return conn, err
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("split %q: %w", addr, err)
	}
	config = config.Clone()
	config.ServerName, config.NextProtos = host, []string{"http/1.1"}
	over := tls.Client(conn, config)
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(tlsTimeout))
	defer cancel()
	if err := over.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, &handshakeError{err}
	}
	return over, nil
}

func (x *exchange) watch(conn net.Conn) net.Conn {
	return &watchedConn{Conn: conn, x: x, ready: make(chan struct{})}
}

// handshakeError marks a failed TLS handshake. Nothing of the request was sent.
type handshakeError struct{ err error }

func (e *handshakeError) Error() string { return "tls handshake: " + e.err.Error() }
func (e *handshakeError) Unwrap() error { return e.err }

// watchedConn records writes of the request. It wraps the TLS connection, so a handshake does not count.
type watchedConn struct {
	net.Conn
	x     *exchange
	ready chan struct{} // closed at the first write, or at Close
	once  sync.Once
}

// Write records the write first, because a failed write may still have sent bytes. It hides the error and leaves it to
// Read. A server that rejects a large body (413, 401) responds and closes the connection, and net/http would drop that
// response after a write error.
func (c *watchedConn) Write(b []byte) (int, error) {
	if !c.x.state.CompareAndSwap(untouched, written) && c.x.state.Load() == sealed {
		return 0, errSealed
	}
	c.once.Do(func() { close(c.ready) })
	_, _ = c.Conn.Write(b)
	return len(b), nil
}

// Read waits for the first write. If a server sent bytes first, net/http might drop the connection, depending on a
// race, and would log those bytes.
func (c *watchedConn) Read(b []byte) (int, error) {
	<-c.ready
	return c.Conn.Read(b)
}

// Close also unblocks a waiting Read.
func (c *watchedConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() { close(c.ready) })
	return err
}
