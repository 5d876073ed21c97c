package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"countersign/internal/deadline"
)

// SlackSocketConfig configures SlackSocket.
type SlackSocketConfig struct {
	// AllowLoopback admits an emulator on loopback, with or without TLS and on any port. Zero: Slack only.
	AllowLoopback bool
	// RootCAs replaces the system's certificate authorities. Nil: the system's.
	RootCAs *x509.CertPool
	// Proxy and ProxyAuthorization are as in [SlackConfig].
	Proxy              *url.URL
	ProxyAuthorization Secret
}

// SlackSocket returns the dial functions for a web socket to Slack. plain is for ws, and reaches only loopback. secure is
// for wss, and completes the TLS handshake. Both ignore proxy settings in the environment. A refused address fails with
// ErrBlocked.
func SlackSocket(config SlackSocketConfig) (plain, secure func(ctx context.Context, network, addr string) (net.Conn, error)) {
	d := &socketDialer{
		config: config,
		dial:   slackDial(Policy{AllowLoopback: config.AllowLoopback}, config.Proxy, config.ProxyAuthorization),
	}
	return d.plain, d.secure
}

type socketDialer struct {
	config SlackSocketConfig
	dial   dialFunc
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// slackDial connects to a host that the caller has checked to be Slack's. With a proxy, the proxy
// resolves the name: such networks often have no public DNS, and allow destinations by name.
func slackDial(policy Policy, proxy *url.URL, authorization Secret) dialFunc {
	if proxy == nil {
		return newGuard(policy).dial
	}
	tunnel := newUpstreamGuard(policy).through(proxy, authorization)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := tunnel.dial(ctx, network, addr)
		if err != nil {
			// A dial error tells the Slack client that no message can have been posted.
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return conn, nil
	}
}

func (d *socketDialer) plain(ctx context.Context, network, addr string) (net.Conn, error) {
	if host, _, err := net.SplitHostPort(addr); err != nil || !d.local(host) {
		return nil, blocked("a web socket to %q without tls", addr)
	}
	return d.dial(ctx, network, addr)
}

func (d *socketDialer) secure(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || (!d.local(host) && (!isSlackHost(host) || port != "443")) {
		return nil, blocked("a web socket to %q", addr)
	}
	raw, err := d.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(tlsTimeout))
	defer cancel()
	// A WebSocket handshake needs HTTP/1.1, so no other protocol is offered.
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: d.config.RootCAs, ServerName: host, NextProtos: []string{"http/1.1"},
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("tls handshake: %w", err)
	}
	return conn, nil
}

func (d *socketDialer) local(host string) bool { return d.config.AllowLoopback && isLoopbackHost(host) }

// isSlackHost reports whether host is one of Slack's domains or their subdomains.
func isSlackHost(host string) bool {
	return slices.ContainsFunc([]string{"slack.com", "slack-gov.com"}, func(known string) bool {
		return host == known || strings.HasSuffix(host, "."+known)
	})
}
