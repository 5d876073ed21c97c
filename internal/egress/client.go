package egress

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	defaultClientTimeout  = 10 * time.Second
	defaultClientResponse = 8 << 20
)

// ErrResponseTooLarge is the read error of a response body that exceeds the client's limit.
var ErrResponseTooLarge = errors.New("response is too large")

// errSwitched is the error for a 101 response. No request asks for an upgrade.
var errSwitched = errors.New("server switched protocols")

// ClientConfig configures NewClient.
type ClientConfig struct {
	// Policy applies to every request: to its URL in CheckURL, and to its address at the dial.
	Policy Policy
	// Hosts are the domains that may be called, with their subdomains, in lower-case ASCII. Loopback is exempt if the
	// policy allows it. Nil allows any host.
	Hosts []string
	// Timeout bounds a whole exchange, including the response body. Zero means 10 s.
	Timeout time.Duration
	// MaxResponseBytes bounds a response body; see ErrResponseTooLarge. Zero means 8 MiB.
	MaxResponseBytes int64
}

// NewClient returns a client that enforces the policy and a timeout. It follows no redirects, keeps no cookies, does
// not decompress and ignores the environment's proxy. The error of a refused request wraps ErrBlocked.
func NewClient(config ClientConfig) *http.Client {
	return newClient(NewTransport(config.Policy), config)
}

func newClient(base *http.Transport, config ClientConfig) *http.Client {
	return &http.Client{
		Transport: &guardedTransport{
			base:   base,
			policy: config.Policy,
			hosts:  config.Hosts,
			limit:  cmp.Or(config.MaxResponseBytes, defaultClientResponse),
		},
		Timeout:       cmp.Or(config.Timeout, defaultClientTimeout),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// SlackConfig configures SlackClient.
type SlackConfig struct {
	// Timeout of a whole exchange. Zero: 10 s.
	Timeout time.Duration
	// AllowLoopback admits an emulator on loopback, over http and on any port. Zero: Slack only.
	AllowLoopback bool
	// MaxResponseBytes bounds a response body. Zero means 8 MiB.
	MaxResponseBytes int64
	// Proxy is the HTTP proxy to connect through, and ProxyAuthorization the value of its
	// Proxy-Authorization header. Nil: connect directly.
	Proxy              *url.URL
	ProxyAuthorization Secret
}

// SlackClient returns a client that reaches Slack over https, and nothing else.
func SlackClient(config SlackConfig) *http.Client {
	policy := Policy{AllowLoopback: config.AllowLoopback, AllowHTTP: config.AllowLoopback}
	transport := NewTransport(policy)
	transport.DialContext = slackDial(policy, config.Proxy, config.ProxyAuthorization)
	return newClient(transport, ClientConfig{
		Policy:           policy,
		Hosts:            []string{"slack.com", "slack-gov.com"},
		Timeout:          config.Timeout,
		MaxResponseBytes: config.MaxResponseBytes,
	})
}

// guardedTransport checks the URL of each request, and bounds each response.
type guardedTransport struct {
	base   *http.Transport
	policy Policy
	hosts  []string
	limit  int64
}

// RoundTrip implements http.RoundTripper.
func (t *guardedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	return boundedRoundTrip(t.base, req, t.check(req), t.limit)
}

// boundedRoundTrip sends a request unless refusal is set, and bounds the response body.
func boundedRoundTrip(base http.RoundTripper, req *http.Request, refusal error, limit int64) (*http.Response, error) {
	if refusal != nil {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, refusal
	}
	resp, err := base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		_ = resp.Body.Close() // the body is the raw connection, which no deadline bounds
		return nil, errSwitched
	}
	resp.Body = &boundedBody{ReadCloser: resp.Body, left: limit}
	return resp, nil
}

// CloseIdleConnections is called by http.Client's method of that name.
func (t *guardedTransport) CloseIdleConnections() { t.base.CloseIdleConnections() }

func (t *guardedTransport) check(req *http.Request) error {
	u, err := CheckURL(req.URL.String(), t.policy)
	if err != nil {
		return &BlockedError{cause: err}
	}
	host := u.Hostname()
	local := t.policy.AllowLoopback && isLoopbackHost(host)
	if u.Scheme == "http" && t.hosts != nil && !local {
		return blocked("http to %s", host)
	}
	known := slices.ContainsFunc(t.hosts, func(h string) bool { return host == h || strings.HasSuffix(host, "."+h) })
	if t.hosts != nil && !known && !local {
		return blocked("%s is not one of the hosts this client may call", host)
	}
	return nil
}

// boundedBody returns ErrResponseTooLarge after left bytes.
type boundedBody struct {
	io.ReadCloser
	left int64
}

func (b *boundedBody) Read(p []byte) (int, error) {
	if int64(len(p)) > b.left+1 {
		p = p[:b.left+1]
	}
	n, err := b.ReadCloser.Read(p)
	if int64(n) > b.left {
		n, b.left = int(b.left), 0
		return n, ErrResponseTooLarge
	}
	b.left -= int64(n)
	return n, err
}
