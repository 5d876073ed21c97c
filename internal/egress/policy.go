package egress

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"net/url"
	"slices"
)

// Policy says where calls may go. The zero Policy is the strictest: https to public addresses on ports 443 and 8443.
type Policy struct {
	// AllowLoopback admits 127.0.0.0/8, ::1 and localhost, on any port; for dev and tests. Zero: refused.
	AllowLoopback bool
	// AllowPrefixes are networks that the operator trusts, such as the internal network of callback receivers. They can
	// allow a metadata address for upstreams, which the operator names one by one, but never for callbacks.
	AllowPrefixes []netip.Prefix
	// AllowHTTP allows plain http, and port 80.
	AllowHTTP bool
	// AllowPorts are allowed in addition to 443 and 8443.
	AllowPorts []uint16
	// DenyAddrs are our own database, metrics and admin addresses; port 0 means every port. Nothing overrides them.
	DenyAddrs []netip.AddrPort
	// DenyHosts are our own names, refused in callback URLs. ASCII, lower case.
	DenyHosts []string
	// RootCAs replaces the system's certificate authorities. Nil: the system's.
	RootCAs *x509.CertPool
	// ClientCertificates are offered to servers that ask for one. Nil: none.
	ClientCertificates []tls.Certificate
	// Resolver resolves names. Nil means the system's.
	Resolver *net.Resolver
	// MaxConnsPerHost bounds the connections to one host at a time. Zero: 16.
	MaxConnsPerHost int
	// Proxy is the optional forward proxy for all connections: http://host:port or https://host:port. It gets a CONNECT
	// for an address that has been checked here. An Executor ignores it and uses each upstream's own. The environment's
	// proxy is never used.
	Proxy *url.URL
	// ProxyAuthorization is the value of Proxy-Authorization, such as "Basic …". Empty: none.
	ProxyAuthorization Secret
}

func (p Policy) allowsPort(port uint16) bool {
	return port == 443 || port == 8443 || (p.AllowHTTP && port == 80) || slices.Contains(p.AllowPorts, port)
}

// allowsAddr reports whether the operator has allowed addr, which must be unmapped and without a zone.
func (p Policy) allowsAddr(addr netip.Addr) bool {
	return (p.AllowLoopback && addr.IsLoopback()) || containsAddr(p.AllowPrefixes, addr)
}

func (p Policy) denies(at netip.AddrPort) bool {
	return slices.ContainsFunc(p.DenyAddrs, func(deny netip.AddrPort) bool {
		return deny.Addr().Unmap() == at.Addr() && (deny.Port() == 0 || deny.Port() == at.Port())
	})
}

func (p Policy) tlsConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: p.RootCAs, Certificates: p.ClientCertificates}
}

func containsAddr(prefixes []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(prefix netip.Prefix) bool { return prefix.Contains(addr) })
}
