package egress

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
)

// maxTokenResponse bounds the response of a token service.
const maxTokenResponse = 256 << 10

// Authenticator signs in to an upstream for one call. It already has its token, so neither method does any I/O.
type Authenticator interface {
	// Authenticate adds authentication to the final request. It returns the secrets to scrub from the response.
	Authenticate(req *http.Request, body []byte) ([]Secret, error)
	// Responded reports the status of the response, so that a rejected token is not used again.
	Responded(status int)
}

// authenticate applies up.Auth to the request, and returns the scrubber for its response.
func authenticate(up Upstream, req *http.Request, body []byte) (scrubber, error) {
	if up.Auth == nil {
		return scrubberOf(up), nil
	}
	secrets, err := up.Auth.Authenticate(req, body)
	if err != nil {
		return scrubber{}, fmt.Errorf("call upstream %s: %w", up.Name, err)
	}
	up.Credentials = slices.Concat(up.Credentials, asCredentials(secrets))
	return scrubberOf(up), nil
}

func asCredentials(secrets []Secret) []Credential {
	out := make([]Credential, len(secrets))
	for i, s := range secrets {
		out[i].Value = s
	}
	return out
}

// storedObject reports whether resp is an object from an object store. The client checks its length and checksum, so it
// is not decompressed and keeps its length. If a secret is scrubbed from it, the download fails those checks.
func storedObject(up Upstream, resp *http.Response) bool {
	return up.ObjectStore && resp.Header.Get("Etag") != "" &&
		(resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusPartialContent)
}

// Scrub returns text without the secrets, shortened for a log.
func Scrub(text string, secrets ...Secret) string {
	clean, _ := newScrubber(asCredentials(secrets)).text(text)
	return shorten(clean)
}

// TokenClient returns a client for the token service of an upstream. It reaches only the origin of service, with the
// upstream's proxy and certificates, and never a cloud metadata address. It follows no redirects. An exchange may take
// 10 s and return 256 KiB.
func (e *Executor) TokenClient(up Upstream, service *url.URL) *http.Client {
	return e.tokenClient(e.guard.through(up.Proxy, up.ProxyAuthorization), up, service)
}

// MetadataClient is like TokenClient, for a cloud metadata service that the operator has named. It uses no proxy.
func (e *Executor) MetadataClient(service *url.URL) *http.Client {
	g := e.guard.through(nil, Secret{})
	g.policy.AllowPrefixes = slices.DeleteFunc(slices.Clone(hardDenied), func(p netip.Prefix) bool { return p.Addr().IsUnspecified() })
	return e.tokenClient(g, Upstream{}, service)
}

func (e *Executor) tokenClient(g *guard, up Upstream, service *url.URL) *http.Client {
	base := NewTransport(g.policy)
	base.DialContext, base.TLSClientConfig = g.dial, e.tlsConfig(up)
	base.DisableKeepAlives = true // tokens are rarely fetched
	return &http.Client{
		Transport:     &tokenTransport{base: base, origin: Origin(service), userAgent: e.userAgent},
		Timeout:       defaultClientTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// tokenTransport keeps a library's requests at one origin, whatever defaults the library has.
type tokenTransport struct {
	base              *http.Transport
	origin, userAgent string
}

// RoundTrip implements http.RoundTripper.
func (t *tokenTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if Origin(req.URL) != t.origin {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, blocked("%s is not the configured token service", Origin(req.URL))
	}
	req = req.Clone(req.Context())
	req.Header.Set("User-Agent", t.userAgent)
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	// Some libraries wrap the transport in a client of their own, which would follow a redirect.
	if resp.StatusCode < http.StatusOK || resp.StatusCode/100 == 3 {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("unexpected status %d; redirects are not followed", resp.StatusCode)
	}
	resp.Body = &boundedBody{ReadCloser: resp.Body, left: maxTokenResponse}
	return resp, nil
}
