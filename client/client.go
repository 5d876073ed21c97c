package client

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

const (
	defaultAttempts = 6
	defaultAgent    = "countersign-client"
	// longestWait is the longest wait that the server grants. usualWait is what the client requests, because many
	// proxies time out after a minute.
	longestWait = 60 * time.Second
	usualWait   = 50 * time.Second
)

// Config configures New.
type Config struct {
	// BaseURL is Countersign's address, such as https://countersign.example.com. Required. Plain http is accepted only
	// for loopback addresses, because it would expose the key.
	BaseURL string
	// Key is the caller's key (csk_…), a personal key (csp_…) or a token. Required, unless HTTPClient adds its own.
	Key Secret
	// Renew, if set, is called before each request and returns the key to use instead of Key. Use it for tokens that
	// expire.
	Renew func() (Secret, error)
	// HTTPClient sends the requests. The default has connect and TLS timeouts and follows no redirects. A custom client
	// must allow 90 seconds per request, and should not follow redirects.
	HTTPClient *http.Client
	// AllowHTTP allows plain http to any host. Use it only on a network that is otherwise protected.
	AllowHTTP bool
	// Attempts is the maximum number of attempts for a request that is safe to repeat. The default is 6; 1 disables
	// retries.
	Attempts int
	// Poll is the longest that one request of Wait blocks. The default is 50 seconds, which fits the default timeouts
	// of proxies. The maximum is one minute.
	Poll time.Duration
	// UserAgent defaults to countersign-client.
	UserAgent string
	// Now is the clock. The default is the system clock.
	Now func() time.Time
}

// Client talks to one Countersign as one caller or person.
type Client struct {
	base     string // without a slash at the end
	key      Secret
	renew    func() (Secret, error)
	http     *http.Client
	attempts int
	poll     time.Duration
	agent    string
	now      func() time.Time
}

// New checks the configuration. Nothing is sent. Errors never contain the key.
func New(c Config) (*Client, error) {
	base, err := baseURL(c.BaseURL, c.AllowHTTP)
	if err != nil {
		return nil, err
	}
	if c.Key == "" && c.Renew == nil && c.HTTPClient == nil {
		return nil, errors.New("client: Config.Key is missing")
	}
	if strings.ContainsFunc(string(c.Key), func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, errors.New("client: Config.Key contains a space or another invalid character")
	}
	out := &Client{
		base: base, key: c.Key, renew: c.Renew, http: c.HTTPClient, attempts: cmp.Or(max(c.Attempts, 0), defaultAttempts),
		poll: min(cmp.Or(max(c.Poll, 0), usualWait), longestWait), agent: cmp.Or(c.UserAgent, defaultAgent), now: c.Now,
	}
	if out.http == nil {
		out.http = safeClient()
	}
	if out.now == nil {
		out.now = time.Now //nolint:forbidigo // the default clock
	}
	return out, nil
}

// baseURL never repeats what it refuses: there may be a password in it.
func baseURL(text string, plain bool) (string, error) {
	u, err := url.Parse(text)
	switch {
	case text == "":
		return "", errors.New("client: Config.BaseURL is missing")
	case err != nil || u.Host == "" || (u.Scheme != "https" && u.Scheme != "http"):
		return "", errors.New("client: Config.BaseURL must be a URL such as https://countersign.example.com")
	case u.User != nil || u.RawQuery != "" || u.ForceQuery || u.Fragment != "":
		return "", errors.New("client: Config.BaseURL must have no user, query or fragment")
	case u.Scheme == "http" && !plain && !loopback(u.Hostname()):
		return "", fmt.Errorf("client: Config.BaseURL is plain http to %s, which would expose the key: use https", u.Hostname())
	}
	return strings.TrimRight(u.Scheme+"://"+u.Host+u.EscapedPath(), "/"), nil
}

func loopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && addr.IsLoopback())
}

// safeClient has a timeout for every phase except the response, which the request's context bounds. It does not
// decompress bodies, because digests cover the raw bytes.
func safeClient() *http.Client {
	const phase = 10 * time.Second
	return &http.Client{
		Transport: &http.Transport{
			Proxy:               http.ProxyFromEnvironment,
			DialContext:         (&net.Dialer{Timeout: phase}).DialContext,
			TLSHandshakeTimeout: phase, ForceAttemptHTTP2: true, DisableCompression: true, MaxResponseHeaderBytes: 256 << 10,
			MaxIdleConnsPerHost: 16, IdleConnTimeout: 30 * time.Second,
			// Without pings, a long poll would wait on a dead connection until its own deadline.
			HTTP2: &http.HTTP2Config{SendPingTimeout: phase, PingTimeout: phase},
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
