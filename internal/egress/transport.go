package egress

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"countersign/internal/deadline"
	"countersign/internal/dial"
)

const (
	connectTimeout      = 5 * time.Second // name resolution included
	tlsTimeout          = 5 * time.Second
	deliverTimeout      = 15 * time.Second
	maxDeliverTimeout   = 60 * time.Second
	idleTimeout         = 30 * time.Second
	maxResponseHeaders  = 64 << 10
	defaultConnsPerHost = 16
	idleConnsPerHost    = 4
	// pingAfter is how long an HTTP/2 connection may be silent before a ping, and how long the ping may take.
	pingAfter = 5 * time.Second
)

// NewTransport returns a transport for untrusted destinations. It reuses connections, so net/http must not be able to
// resend a request; see newBody. Use RoundTrip or NewClient, so that redirects are not followed.
func NewTransport(policy Policy) *http.Transport {
	conns := policy.MaxConnsPerHost
	if conns <= 0 {
		conns = defaultConnsPerHost
	}
	return &http.Transport{
		Proxy:               nil, // with the environment's proxy, the guard would see only the proxy's address
		DialContext:         newGuard(policy).dial,
		TLSClientConfig:     policy.tlsConfig(),
		TLSHandshakeTimeout: deadline.Of(tlsTimeout),
		ForceAttemptHTTP2:   true, // a custom dialer disables it otherwise
		// Without pings, a connection whose peer has vanished stays in use for as long as there are requests.
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingAfter},
		DisableCompression:     true,
		ResponseHeaderTimeout:  deliverTimeout,
		MaxResponseHeaderBytes: maxResponseHeaders,
		MaxConnsPerHost:        conns,
		MaxIdleConnsPerHost:    idleConnsPerHost,
		MaxIdleConns:           256,
		IdleConnTimeout:        idleTimeout,
	}
}

// dial connects to an allowed address of the name in addr, through the proxy if there is one.
func (g *guard) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if g.policy.Proxy != nil || !g.policy.ProxyAuthorization.Empty() {
		return g.tunnel(ctx, addr)
	}
	return g.direct(ctx, network, addr)
}

// errUnreached is the error for a name that has both refused and unreachable addresses.
var errUnreached = errors.New("no allowed address could be reached")

// direct connects without a proxy. Unlike the errors of package net, its error never names a refused address. It is a
// BlockedError only if all addresses were refused, because an unreachable one may come back.
func (g *guard) direct(ctx context.Context, network, addr string) (net.Conn, error) {
	var refusal atomic.Pointer[BlockedError] // two address families are tried at once
	var allowed atomic.Bool
	dialer := g.dialer(func(network, address string) error {
		err := g.control(network, address)
		if err == nil {
			allowed.Store(true)
		}
		if b, ok := errors.AsType[*BlockedError](err); ok {
			refusal.Store(b)
		}
		return err
	})
	conn, err := dialer.DialContext(ctx, network, addr)
	if err == nil {
		return conn, nil
	}
	switch b := refusal.Load(); {
	case b == nil:
		return nil, err
	case allowed.Load():
		return nil, &net.OpError{Op: "dial", Net: network, Err: errUnreached}
	default:
		return nil, b
	}
}

// dialer returns a dialer that uses the policy's resolver. check may be nil.
func (g *guard) dialer(check func(network, address string) error) *net.Dialer {
	d := dial.New(check)
	d.Timeout, d.Resolver = deadline.Of(connectTimeout), g.policy.Resolver
	return d
}
