package egress

import (
	"net/http"
	"net/url"
	"time"
)

// PublishClient returns a client for the URL at which audit checkpoints are published, which may be on any network. It
// reaches only the host of target, over https unless that host is loopback. It follows no redirects, and bounds time
// and size.
func PublishClient(target string, timeout time.Duration) *http.Client {
	u, err := url.Parse(target)
	local := err == nil && isLoopbackHost(u.Hostname())
	policy := Policy{AllowLoopback: local, AllowHTTP: local}
	transport := NewTransport(policy)
	transport.DialContext = newUpstreamGuard(policy).dial
	return &http.Client{
		Transport:     &publishTransport{base: transport, target: u, local: local},
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

type publishTransport struct {
	base   *http.Transport
	target *url.URL
	local  bool
}

// RoundTrip implements http.RoundTripper.
func (t *publishTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	var refusal error
	unencrypted := req.URL.Scheme != "https" && !t.local
	if t.target == nil || req.URL.Host != t.target.Host || req.URL.Scheme != t.target.Scheme || unencrypted {
		refusal = blocked("%s is not where checkpoints are published", req.URL.Host)
	}
	return boundedRoundTrip(t.base, req, refusal, 64<<10)
}
