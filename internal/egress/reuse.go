package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"

	"countersign/internal/lru"
)

const (
	// maxPools bounds the upstreams that have idle connections, and maxPooledConns the idle connections of each.
	maxPools       = 256
	maxPooledConns = 64
)

// errSentTwice ends a request that has lost two connections. It counts as an early end of the connection.
var errSentTwice = fmt.Errorf("two connections closed without a response: %w", io.EOF)

// attemptsKey is the context key of the number of connections that a request has used.
type attemptsKey struct{}

// limitAttempts is a Transport.Proxy, which net/http calls before each attempt. Without it, a request that makes the
// upstream drop its connection would be repeated on every idle one.
func limitAttempts(req *http.Request) (*url.URL, error) {
	if used, ok := req.Context().Value(attemptsKey{}).(*atomic.Int32); ok && used.Load() >= 2 {
		return nil, errSentTwice
	}
	return nil, nil //nolint:nilnil // no proxy: the guard makes the tunnel
}

// connectionPools keeps connections open for requests with Request.Reuse.
type connectionPools struct {
	mu         sync.Mutex
	transports lru.Cache[poolKey, *http.Transport]
}

// poolKey has all that decides how a connection is made, so that changed settings never get an old connection.
type poolKey struct {
	upstream, proxy, proxyAuthorization string
	roots                               *x509.CertPool
	certificate                         *tls.Certificate
}

func newConnectionPools() *connectionPools {
	// It fails only for a size below 1.
	transports := lru.NewWithEvict(maxPools, func(_ poolKey, t *http.Transport) { t.CloseIdleConnections() })
	return &connectionPools{transports: transports}
}

// reuses reports whether the request may use a pooled connection.
func (r Request) reuses() bool {
	return r.Reuse && r.Over == nil && len(r.Body) == 0 && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// sendPooled sends a request over a pooled connection. If it fails, the Outcome says how.
func (e *Executor) sendPooled(req *http.Request, up Upstream, scrub scrubber) (*http.Response, Outcome) {
	var used atomic.Int32
	var tunnel tunnelWatch
	ctx := context.WithValue(tunnel.attach(req.Context()), attemptsKey{}, &used)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { used.Add(1) }})
	resp, err := e.pooledTransport(up).RoundTrip(req.WithContext(ctx))
	if err == nil {
		return resp, Outcome{}
	}
	err = tunnel.blame(withCause(ctx, err))
	outcome := notSent(failureClass(err), describe(up, scrub, err))
	if used.Load() > 0 {
		outcome.Kind = Unknown
	}
	return nil, outcome
}

func (e *Executor) pooledTransport(up Upstream) *http.Transport {
	key := poolKey{upstream: up.Name, proxyAuthorization: up.ProxyAuthorization.reveal(), roots: up.RootCAs}
	if up.Proxy != nil {
		key.proxy = up.Proxy.String()
	}
	if len(up.ClientCertificates) > 0 {
		key.certificate = &up.ClientCertificates[0]
	}
	e.pools.mu.Lock()
	defer e.pools.mu.Unlock()
	t, ok := e.pools.transports.Get(key)
	if !ok {
		t = newPooledTransport(e.guard.through(up.Proxy, up.ProxyAuthorization), e.tlsConfig(up))
		e.pools.transports.Add(key, t)
	}
	return t
}

// newPooledTransport returns a transport that connects as an exchange does, through the guard.
func newPooledTransport(g *guard, config *tls.Config) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	dial := func(secure bool) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, defaultUpstreamTimeout) // net/http removes the request's deadline
			defer cancel()
			return dialUpstream(ctx, g, config, network, addr, secure)
		}
	}
	return &http.Transport{
		Proxy: limitAttempts, DialContext: dial(false), DialTLSContext: dial(true), DisableCompression: true, Protocols: protocols,
		MaxResponseHeaderBytes: maxResponseHeaders, MaxIdleConnsPerHost: maxPooledConns, IdleConnTimeout: idleTimeout,
	}
}
