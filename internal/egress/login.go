package egress

import (
	"cmp"
	"crypto/x509"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// defaultLoginResponse is far larger than any identity provider's key set.
const defaultLoginResponse = 1 << 20

// LoginConfig configures LoginClient.
type LoginConfig struct {
	// Issuers returns the URLs of the configured identity providers. Like upstreams, they may be on any network and
	// port. It is called for every request, and may be nil.
	Issuers func() []string
	// AllowLoopback reports whether providers on loopback are allowed, also over http, for development and tests. It is
	// called for every request. Nil means false.
	AllowLoopback func() bool
	// Tokens allows POST requests, which exchange an authorization code for a token.
	Tokens bool
	// Timeout of a whole exchange. Zero: 10 s.
	Timeout time.Duration
	// MaxResponseBytes bounds a response body; see ErrResponseTooLarge. Zero means 1 MiB.
	MaxResponseBytes int64
	// RootCAs replaces the system's certificate authorities. Nil: the system's.
	RootCAs *x509.CertPool
	// Proxy is the HTTP proxy for all requests, and ProxyAuthorization the value of its Proxy-Authorization header. The
	// proxy resolves the names, so it decides which addresses they may have. Nil: connect directly.
	Proxy              *url.URL
	ProxyAuthorization Secret
}

// LoginClient returns a client for the metadata and keys of identity providers. It makes GET requests over https, and
// POST requests if Tokens is set. It follows no redirects, and bounds time and size. An issuer may be on any host. Any
// other URL in a provider's metadata must have a public address and port 443 or 8443.
func LoginClient(config LoginConfig) *http.Client {
	limit := cmp.Or(config.MaxResponseBytes, defaultLoginResponse)
	strict := Policy{RootCAs: config.RootCAs, Proxy: config.Proxy, ProxyAuthorization: config.ProxyAuthorization}
	local := strict
	local.AllowLoopback, local.AllowHTTP = true, true
	return &http.Client{
		Transport: &loginTransport{
			config: config,
			limit:  limit,
			strict: newLoginRoutes(strict, limit),
			local:  newLoginRoutes(local, limit),
		},
		Timeout:       cmp.Or(config.Timeout, defaultClientTimeout),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// loginRoutes holds the transports for issuers and for other hosts, under one policy. Each policy has its own
// connections, so a connection that is no longer allowed is not reused.
type loginRoutes struct {
	issuers *http.Transport
	others  *guardedTransport
}

func newLoginRoutes(policy Policy, limit int64) loginRoutes {
	issuers := NewTransport(policy)
	issuers.DialContext = newUpstreamGuard(policy).dial
	others := NewTransport(policy)
	if policy.Proxy != nil { // this machine may not be able to resolve public names
		others = issuers
	}
	return loginRoutes{issuers: issuers, others: &guardedTransport{base: others, policy: policy, limit: limit}}
}

// loginTransport chooses the transport by whether the host is a configured issuer.
type loginTransport struct {
	config        LoginConfig
	limit         int64
	strict, local loginRoutes
}

// RoundTrip implements http.RoundTripper.
func (t *loginTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	loopback := t.config.AllowLoopback != nil && t.config.AllowLoopback()
	routes := t.strict
	if loopback {
		routes = t.local
	}
	base := http.RoundTripper(routes.others)
	if t.isIssuer(req.URL) {
		base = routes.issuers
	}
	return boundedRoundTrip(base, req, t.check(req, loopback), t.limit)
}

// CloseIdleConnections is called by http.Client's method of that name.
func (t *loginTransport) CloseIdleConnections() {
	for _, routes := range []loginRoutes{t.strict, t.local} {
		routes.issuers.CloseIdleConnections()
		routes.others.CloseIdleConnections()
	}
}

func (t *loginTransport) check(req *http.Request, loopback bool) error {
	local := loopback && isLoopbackHost(req.URL.Hostname())
	safe := req.URL.Scheme == "https" || (req.URL.Scheme == "http" && local)
	switch {
	case req.Method != http.MethodGet && (req.Method != http.MethodPost || !t.config.Tokens):
		return blocked("%s to an identity provider", req.Method)
	case !safe:
		return blocked("%s to an identity provider", req.URL.Scheme)
	}
	if _, err := parseURL(req.URL.String()); err != nil {
		return &BlockedError{cause: err}
	}
	return nil
}

// isIssuer reports whether a URL has the host and port of an issuer.
func (t *loginTransport) isIssuer(u *url.URL) bool {
	if t.config.Issuers == nil {
		return false
	}
	return slices.ContainsFunc(t.config.Issuers(), func(raw string) bool {
		issuer, err := url.Parse(raw)
		return err == nil && strings.EqualFold(issuer.Hostname(), u.Hostname()) && effectivePort(issuer) == effectivePort(u)
	})
}
