package egress

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"countersign/internal/deadline"
)

const (
	proxyTimeout = 10 * time.Second // bounds the connection to the proxy and its tunnel
	// maxTunnels is how many addresses of one name are tried through a proxy.
	maxTunnels = 3
)

// proxyError is a failure of our forward proxy, and not of the destination or the caller.
type proxyError struct{ err error }

func (e *proxyError) Error() string { return "egress proxy: " + e.err.Error() }
func (e *proxyError) Unwrap() error { return e.err }

// errTargetUnreached is a 502 or 504 from the proxy. It counts as a failure of the destination.
var errTargetUnreached = errors.New("the egress proxy could not reach the destination")

// checkProxy accepts http://host:port and https://host:port. Its errors quote neither argument.
func checkProxy(proxy *url.URL, authorization Secret) error {
	if proxy == nil {
		if !authorization.Empty() {
			return errors.New("proxy authorization without a proxy")
		}
		return nil
	}
	if (proxy.Scheme != "http" && proxy.Scheme != "https") || proxy.Hostname() == "" || !httpguts.ValidHostHeader(proxy.Host) {
		return errors.New("proxy must be an http or https url with a host")
	}
	if proxy.User != nil || proxy.Opaque != "" || proxy.RawQuery != "" || proxy.Fragment != "" || (proxy.Path != "" && proxy.Path != "/") {
		return errors.New("proxy must not have user information, a path, a query or a fragment")
	}
	if !plainValue(authorization.reveal()) {
		return errors.New("proxy authorization is not a header value")
	}
	return nil
}

// tunnel connects to addr through the policy's proxy. It uses CONNECT for http too, so nothing of the request or its
// credentials is sent before the tunnel is open.
//
// The proxy's own address is the operator's choice, and is not checked. A name that a caller chose is resolved and
// checked here, and the proxy gets the checked address, because it might resolve the name differently. The proxy
// resolves a name from the configuration itself.
func (g *guard) tunnel(ctx context.Context, addr string) (net.Conn, error) {
	if err := checkProxy(g.policy.Proxy, g.policy.ProxyAuthorization); err != nil {
		return nil, &proxyError{err}
	}
	targets, err := g.targets(ctx, addr)
	if err != nil {
		return nil, err
	}
	through := watchTunnel(ctx)
	conn, err := g.anyTunnel(ctx, targets)
	if !is[*proxyError](err) {
		through()
	}
	return conn, err
}

func (g *guard) anyTunnel(ctx context.Context, targets []string) (conn net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, proxyTimeout)
	defer cancel()
	for _, target := range targets {
		if conn, err = g.connectThrough(ctx, target); !errors.Is(err, errTargetUnreached) {
			break
		}
	}
	return conn, err
}

// targets returns the checked addresses to request from the proxy. As in a direct dial, a refused address does not rule
// out the name's other addresses.
func (g *guard) targets(ctx context.Context, addr string) ([]string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("split %q: %w", addr, err)
	}
	if _, err := netip.ParseAddr(host); err != nil && g.operator {
		return []string{addr}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(connectTimeout))
	defer cancel()
	found, err := g.resolver().LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	refusal := blocked("%s has no address", host)
	var targets []string
	for _, ip := range found {
		at, err := netip.ParseAddrPort(net.JoinHostPort(ip.Unmap().String(), port)) // an A record may come v4-mapped
		if err != nil {
			return nil, blocked("parse address %s: %w", ip, err)
		}
		if err := g.check(at); err != nil {
			refusal = err
		} else if len(targets) < maxTunnels {
			targets = append(targets, at.String())
		}
	}
	if targets == nil {
		return nil, refusal
	}
	return targets, nil
}

func (g *guard) resolver() *net.Resolver {
	if g.policy.Resolver != nil {
		return g.policy.Resolver
	}
	return net.DefaultResolver
}

// connectThrough opens one tunnel. If ctx ends first, it closes the connection.
func (g *guard) connectThrough(ctx context.Context, target string) (net.Conn, error) {
	conn, err := g.dialProxy(ctx)
	if err != nil {
		return nil, &proxyError{err}
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = g.connect(conn, target)
	if !stop() && err == nil {
		err = &proxyError{ctx.Err()}
	}
	if err != nil {
		_ = conn.Close()
		return nil, withCause(ctx, err)
	}
	return conn, nil
}

func (g *guard) dialProxy(ctx context.Context) (net.Conn, error) {
	proxy := g.policy.Proxy
	conn, err := g.dialer(nil).DialContext(ctx, "tcp", net.JoinHostPort(proxy.Hostname(), effectivePort(proxy)))
	if err != nil || proxy.Scheme != "https" {
		return conn, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: g.policy.RootCAs, ServerName: proxy.Hostname(), NextProtos: []string{"http/1.1"}}
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("tls handshake: %w", err)
	}
	return secure, nil
}

// connect sends CONNECT. Its errors quote only the status, because some proxies echo the request.
func (g *guard) connect(conn net.Conn, target string) error {
	head := "CONNECT " + target + " HTTP/1.1\r\nHost: " + target + "\r\nUser-Agent: Countersign\r\n"
	if authorization := g.policy.ProxyAuthorization.reveal(); authorization != "" {
		head += "Proxy-Authorization: " + authorization + "\r\n"
	}
	if _, err := io.WriteString(conn, head+"\r\n"); err != nil {
		return &proxyError{fmt.Errorf("ask for a tunnel: %w", err)}
	}
	reader := bufio.NewReader(io.LimitReader(conn, maxResponseHeaders))
	resp, err := http.ReadResponse(reader, &http.Request{Method: http.MethodConnect})
	if err != nil {
		return &proxyError{errors.New("no valid response to CONNECT")}
	}
	_ = resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusBadGateway || resp.StatusCode == http.StatusGatewayTimeout:
		return fmt.Errorf("%w: status %d", errTargetUnreached, resp.StatusCode)
	case resp.StatusCode < 200 || resp.StatusCode > 299:
		return &proxyError{fmt.Errorf("status %d to CONNECT", resp.StatusCode)}
	case reader.Buffered() > 0: // in HTTP and TLS the client speaks first
		return &proxyError{errors.New("unexpected bytes after the response to CONNECT")}
	}
	return nil
}

// tunnelKey is the context key of a request's tunnelWatch.
type tunnelKey struct{}

// tunnelWatch records whether a request is still waiting for the proxy. When a request times out during its dial,
// net/http does not say what the dial was waiting for, so a slow proxy would look like a slow destination.
type tunnelWatch struct{ pending atomic.Int32 }

func (w *tunnelWatch) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, tunnelKey{}, w)
}

// blame attributes a timeout to the proxy, if the request was still waiting for it.
func (w *tunnelWatch) blame(err error) error {
	if err != nil && w.pending.Load() > 0 && isTimeout(err) && !is[*proxyError](err) {
		return &proxyError{err}
	}
	return err
}

func watchTunnel(ctx context.Context) (through func()) {
	w, ok := ctx.Value(tunnelKey{}).(*tunnelWatch)
	if !ok {
		return func() {}
	}
	w.pending.Add(1)
	return func() { w.pending.Add(-1) }
}
