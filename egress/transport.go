package egress

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"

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
	// silence is how long a connection of HTTP/2 may say nothing until it is asked whether it is still there, and then again.
	silence = 5 * time.Second
)

// NewTransport returns the transport for destinations that somebody else chose. Connections are kept for reuse, so a
// request must not carry anything that lets net/http send it again (see newBody). The caller decides about redirects:
// use RoundTrip, or NewClient.
func NewTransport(policy Policy) *http.Transport {
	conns := policy.MaxConnsPerHost
	if conns <= 0 {
		conns = defaultConnsPerHost
	}
	return &http.Transport{
		Proxy:               nil, // a proxy from the environment would be all that the dial check sees
		DialContext:         newGuard(policy).dial,
		TLSClientConfig:     policy.tlsConfig(),
		TLSHandshakeTimeout: tlsTimeout,
		ForceAttemptHTTP2:   true, // a dialer of our own turns it off otherwise
		// One whose other end has vanished would be used, in vain, for as long as there is something to send.
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: silence, PingTimeout: silence},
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

// errUnreached is that of a name with several addresses, some of which are refused.
var errUnreached = errors.New("no allowed address could be reached")

// direct connects without a proxy. If an address was refused, the error does not name it, as that of net would. It is a
// BlockedError only if no other was allowed: one that cannot be reached now may be so later.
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
	d.Timeout, d.Resolver = connectTimeout, g.policy.Resolver
	return d
}
