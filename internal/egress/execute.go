package egress

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

const (
	defaultUpstreamTimeout = 30 * time.Second
	defaultMaxResponse     = int64(1 << 20)
	maxMaxResponse         = int64(64 << 20)
	maxKeyLength           = 255
	productName            = "Countersign/"
	defaultVersion         = "dev"
)

// Upstream is a configured API behind the gate. CheckUpstream validates it.
type Upstream struct {
	// Name appears in errors.
	Name string
	// BaseURL is required: http or https, with an optional path, without userinfo, query and fragment.
	BaseURL *url.URL
	// Credentials are set last, and replace any header of the same name.
	Credentials []Credential
	// SetHeaders replace the request's headers of the same names. They are not secret, so they are not scrubbed.
	SetHeaders map[string]string
	// Auth signs the final request, after Credentials are set. Nil: none.
	Auth Authenticator
	// ObjectStore says that a successful response with an ETag is a stored object, which is not decompressed.
	ObjectStore bool
	// Timeout bounds the whole exchange, from the dial to the last byte of the response. Zero means 30 s.
	Timeout time.Duration
	// IdleTimeout replaces Timeout for a response of unknown length that is streamed to Request.Answer. It bounds the wait
	// for each part of the body. Zero: Timeout applies.
	IdleTimeout time.Duration
	// MaxResponseBytes is how much of the body is kept, at most 64 MiB. Zero means 1 MiB.
	MaxResponseBytes int64
	// SuccessStatus decides Outcome.Success. Nil: 2xx.
	SuccessStatus func(status int) bool
	// RequestHeaders are allowed in addition to the defaults of AllowedRequestHeader. They may have wildcards.
	RequestHeaders []string
	// Paths names what a path may contain beyond what CheckPath accepts, as the configuration does. Nil: nothing.
	Paths []string
	// ResponseHeaders are the headers to keep. Nil means the default list. Headers that say how to read the body are
	// always kept.
	ResponseHeaders []string
	// NameDropped adds Countersign-Dropped-Response-Headers to the kept headers.
	NameDropped bool
	// RootCAs replaces the policy's certificate authorities. Nil: the policy's.
	RootCAs *x509.CertPool
	// ClientCertificates are offered instead of the policy's. Nil: the policy's.
	ClientCertificates []tls.Certificate
	// Proxy is the optional forward proxy: http://host:port or https://host:port, without user information. It is
	// always used with CONNECT, even for http, and it resolves the upstream's name.
	Proxy *url.URL
	// ProxyAuthorization is the optional value of Proxy-Authorization, such as "Basic …". It is sent only to the proxy.
	ProxyAuthorization Secret
}

// Request is an approved call.
type Request struct {
	Method string
	// Path is the escaped path below the base URL; see CheckPath.
	Path string
	// RawQuery is the query without its question mark; see CheckQuery.
	RawQuery string
	// Headers are the caller's headers; see CheckHeaders.
	Headers []Header
	// Body is sent as it is. Empty: no body.
	Body []byte
	// IdempotencyKey is sent unless Headers have one; at most 255 characters. Empty: none.
	IdempotencyKey string
	// KeyHeader is the header of that key. Empty: Idempotency-Key.
	KeyHeader string
	// Receipt is called after beforeDial has succeeded. Its result, if any, is sent as Countersign-Receipt. It may be
	// nil.
	Receipt func() string
	// Over is the connection to use. If it is no longer usable, it is reopened before beforeDial. If it is nil, a
	// connection is opened after beforeDial.
	Over *Connection
	// Reuse lets a GET or HEAD without a body use a pooled connection. If that connection turns out to be closed, the
	// request is sent once more on another one, so the upstream may get it twice.
	Reuse bool
	// Answer streams the response; see Stream. It is called at most once, when the response headers have arrived, and
	// returns the writer for the scrubbed body. headers are those of the Outcome. length is -1 if it is unknown or if
	// scrubbing may change it. A separate goroutine calls Answer and the writer, until Outcome.Stream.Wait returns. A
	// body in an unsupported encoding (ErrorEncoded) is not streamed. Answer may be nil.
	Answer func(status int, headers []Header, length int64) io.Writer
	// Decode decompresses the body of a successful response, even if the upstream has no credentials.
	Decode bool
	// Blank selects by name the members whose strings are emptied in a JSON response. The Outcome, with its Size and
	// Digest, and the stream have only the edited body. Nil: none.
	Blank func(name string) bool
	// Sized is called with the most bytes that Outcome.Body will have, if the response announces its length. An event
	// stream counts as empty, because it grows slowly and may last for hours. Sized may be nil.
	Sized func(bytes int64)
	// StreamEnd is closed when a stream must no longer outlast Upstream.Timeout; see Upstream.IdleTimeout. It may be nil.
	StreamEnd <-chan struct{}
}

// ExecutorConfig configures NewExecutor.
type ExecutorConfig struct {
	// Policy applies to upstreams. They may have any address except those of metadata services, which only
	// AllowPrefixes can allow. DenyAddrs, RootCAs, ClientCertificates and Resolver also apply. Each upstream has its
	// own Proxy.
	Policy Policy
	// Version is the product's, for User-Agent. Empty: dev.
	Version string
	// Now is required; it measures durations only.
	Now func() time.Time
}

// Executor makes approved calls. It is safe for concurrent use.
type Executor struct {
	guard     *guard
	pools     *connectionPools
	userAgent string
	now       func() time.Time

	certificateWait time.Duration
}

// NewExecutor returns an Executor, or an error that names the missing field.
func NewExecutor(config ExecutorConfig) (*Executor, error) {
	if config.Now == nil {
		return nil, errors.New("executor config: Now is required")
	}
	return &Executor{
		guard:     newUpstreamGuard(config.Policy).through(nil, Secret{}),
		pools:     newConnectionPools(),
		userAgent: productName + cmp.Or(config.Version, defaultVersion),
		now:       config.Now,

		certificateWait: certificateWait,
	}, nil
}

// CheckUpstream reports every reason why an upstream cannot be used. No error contains a credential.
func CheckUpstream(up Upstream) error {
	var problems []error
	if err := checkBaseURL(up.BaseURL); err != nil {
		problems = append(problems, err)
	}
	for _, c := range up.Credentials {
		problems = append(problems, checkCredential(c))
	}
	for name, value := range up.SetHeaders {
		canonical := http.CanonicalHeaderKey(name)
		reserved := canonical != "User-Agent" && slices.Contains(ownHeaders, canonical)
		if !httpguts.ValidHeaderFieldName(name) || !plainValue(value) || reserved {
			problems = append(problems, fmt.Errorf("header %q cannot be set to that value", name))
		}
	}
	for _, name := range up.RequestHeaders {
		if !AllowedRequestHeader(name, name) {
			problems = append(problems, fmt.Errorf("request header %q may not be sent by a caller", name))
		}
	}
	for _, name := range up.ResponseHeaders {
		if callcheck.Withheld(http.CanonicalHeaderKey(name)) {
			problems = append(problems, fmt.Errorf("response header %q is never kept", name))
		}
	}
	problems = append(problems, checkProxy(up.Proxy, up.ProxyAuthorization))
	if up.Timeout < 0 || up.MaxResponseBytes < 0 || up.MaxResponseBytes > maxMaxResponse {
		problems = append(problems, fmt.Errorf("timeout must not be negative, response limit between 0 and %d bytes", maxMaxResponse))
	}
	return errors.Join(problems...)
}

func checkBaseURL(base *url.URL) error {
	if base == nil {
		return errors.New("base url is missing")
	}
	if (base.Scheme != "http" && base.Scheme != "https") || base.Hostname() == "" || base.Opaque != "" {
		return errors.New("base url must be an absolute http or https url")
	}
	if base.User != nil || base.RawQuery != "" || base.ForceQuery || base.Fragment != "" {
		return errors.New("base url must not have user information, a query or a fragment")
	}
	if !httpguts.ValidHostHeader(base.Host) {
		return errors.New("base url has no valid host")
	}
	if path := base.EscapedPath(); path != "" {
		if err := CheckPath(path); err != nil {
			return fmt.Errorf("base url: %w", err)
		}
	}
	return nil
}

// ownHeaders frame the message, so they cannot be credentials.
var ownHeaders = []string{
	"Accept-Encoding", "Connection", "Content-Length", "Expect", "Host", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding",
	"Upgrade", "User-Agent",
}

func checkCredential(c Credential) error {
	if !httpguts.ValidHeaderFieldName(c.Name) || containsHeader(ownHeaders, http.CanonicalHeaderKey(c.Name)) {
		return fmt.Errorf("credential header %q cannot be set", c.Name)
	}
	if value := c.Value.reveal(); value == "" || !plainValue(value) {
		return fmt.Errorf("credential for header %s is empty or not a header value", c.Name)
	}
	return nil
}

// Do sends the request at most once, and follows no redirects. It builds the request, and then calls beforeDial, which
// may be nil. beforeDial sees the request without its credentials, and may refuse it. Commit the send intent there. It
// runs under ctx, and the upstream's timeout starts after it.
//
// With r.Over, the connection is open before beforeDial runs. If it closes meanwhile, Do opens another one.
//
// If ctx ends, the outcome is NotSent or Unknown, depending on whether a byte was written. Do does not wait for the
// writer of r.Answer: record the outcome, and then wait for Outcome.Stream.
func (e *Executor) Do(ctx context.Context, up Upstream, r Request, beforeDial func(*http.Request) error) Outcome {
	started := e.now()
	outcome := e.do(ctx, up, r, beforeDial)
	outcome.Duration = e.now().Sub(started)
	return outcome
}

func (e *Executor) do(ctx context.Context, up Upstream, r Request, beforeDial func(*http.Request) error) Outcome {
	req, err := e.build(ctx, up, r)
	if err != nil {
		return notSent(ErrorInvalid, fmt.Errorf("call upstream %s: %w", up.Name, err))
	}
	if r.Over != nil {
		if outcome := r.Over.renew(ctx, up); outcome.Err != nil {
			return outcome
		}
	}
	if beforeDial != nil {
		if err := beforeDial(cloneRequest(req, r.Body)); err != nil {
			return notSent(ErrorRefused, fmt.Errorf("call upstream %s: before dial: %w", up.Name, err))
		}
	}
	if r.Receipt != nil {
		if receipt := r.Receipt(); receipt != "" && plainValue(receipt) {
			req.Header.Set("Countersign-Receipt", receipt)
		}
	}
	ctx, deadline := startDeadline(ctx, up, r)
	req = req.WithContext(ctx)
	for _, c := range up.Credentials { // last, so that they replace any other value
		req.Header.Set(c.Name, c.Value.reveal())
	}
	scrub, err := authenticate(up, req, r.Body)
	if err != nil {
		deadline.stop()
		return notSent(ErrorInvalid, err)
	}
	resp, failure := e.send(req, up, r, scrub)
	if resp == nil {
		deadline.stop()
		return failure
	}
	deadline.watch(resp)
	return readResponse(ctx, up, r, scrub, resp, e.now(), func() {
		_ = resp.Body.Close()
		deadline.stop()
	})
}

// send returns the response, or the Outcome of a request that got none.
func (e *Executor) send(req *http.Request, up Upstream, r Request, scrub scrubber) (*http.Response, Outcome) {
	if r.reuses() {
		return e.sendPooled(req, up, scrub)
	}
	ctx, x := req.Context(), e.exchange(up)
	x.ready = r.Over.take()                      // not in the dial, which may outlive the exchange
	resp, err := x.transport(ctx).RoundTrip(req) // not a Client: it would follow redirects and rewrite headers
	if err == nil {
		return resp, Outcome{}
	}
	if x.ready != nil {
		defer func() { _ = x.ready.Close() }() // the transport may never have dialled
	}
	return nil, failed(x, up, scrub, x.tunnel.blame(withCause(ctx, err)))
}

func (e *Executor) exchange(up Upstream) *exchange {
	return &exchange{guard: e.guard.through(up.Proxy, up.ProxyAuthorization), tls: e.tlsConfig(up)}
}

func scrubberOf(up Upstream) scrubber {
	return newScrubber(append(slices.Clone(up.Credentials), Credential{Value: up.ProxyAuthorization}))
}

// failed returns the outcome of a request without a response. The only proof that nothing was sent is that no byte was
// written and the exchange is sealed. Nothing that a server says counts as proof, because an unsent call is sent again.
func failed(x *exchange, up Upstream, scrub scrubber, err error) Outcome {
	if x.seal() {
		return notSent(failureClass(err), describe(up, scrub, err))
	}
	return Outcome{Kind: Unknown, ErrorClass: failureClass(err), Err: describe(up, scrub, err)}
}

// build validates the call and builds its request.
func (e *Executor) build(ctx context.Context, up Upstream, r Request) (*http.Request, error) {
	if err := errors.Join(CheckUpstream(up), CheckMethod(r.Method), CheckQuery(r.RawQuery), checkRequestHeaders(up, r)); err != nil {
		return nil, err
	}
	target, err := joinURL(up.BaseURL, r.Path, r.RawQuery, callcheck.ParsePathOptions(up.Paths))
	if err != nil {
		return nil, err
	}
	req := (&http.Request{
		Method: r.Method, URL: target, Host: target.Host, Header: make(http.Header),
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Body: newBody(r.Body), ContentLength: int64(len(r.Body)),
	}).WithContext(ctx)
	for _, h := range r.Headers {
		req.Header.Add(h.Name, h.Value)
	}
	keyHeader := cmp.Or(r.KeyHeader, approvals.DefaultKeyHeader)
	if r.IdempotencyKey != "" && req.Header.Get(keyHeader) == "" {
		req.Header.Set(keyHeader, r.IdempotencyKey)
	}
	req.Header.Set("Accept-Encoding", "identity") // some servers compress anyway; see decodeBody
	req.Header.Set("User-Agent", e.userAgent)
	for name, value := range up.SetHeaders {
		req.Header.Set(name, value)
	}
	return req, nil
}

func checkRequestHeaders(up Upstream, r Request) error {
	if !plainValue(r.IdempotencyKey) || len(r.IdempotencyKey) > maxKeyLength {
		return refuse("idempotency key must be printable ASCII of at most %d characters", maxKeyLength)
	}
	for _, h := range r.Headers {
		for _, c := range up.Credentials {
			if strings.EqualFold(h.Name, c.Name) {
				return refuse("header %s carries the credential", http.CanonicalHeaderKey(c.Name))
			}
		}
	}
	return CheckHeaders(r.Headers, up.RequestHeaders...)
}

// JoinURL appends an escaped path and a raw query to a base URL. It validates both, and checks that the request line
// will be exactly the base path plus path. net/url would otherwise re-encode a path that it does not accept.
func JoinURL(base *url.URL, path, rawQuery string) (*url.URL, error) {
	return joinURL(base, path, rawQuery, callcheck.PathOptions{})
}

func joinURL(base *url.URL, path, rawQuery string, options callcheck.PathOptions) (*url.URL, error) {
	if err := errors.Join(options.Check(path), CheckQuery(rawQuery)); err != nil {
		return nil, err
	}
	want := cmp.Or(strings.TrimSuffix(base.EscapedPath(), "/")+path, "/")
	decoded, err := url.PathUnescape(want)
	if err != nil {
		return nil, refuse("path has an invalid escape")
	}
	u := &url.URL{Scheme: base.Scheme, Host: base.Host, Path: decoded, RawPath: want, RawQuery: rawQuery}
	if strings.Contains(want, "|") {
		u.Opaque = want // or net/url would encode the whole path in its own way
	}
	line := want
	if rawQuery != "" {
		line += "?" + rawQuery
	}
	if u.RequestURI() != line {
		return nil, refuse("path would not be sent as it is written")
	}
	return u, nil
}

// newBody returns a body that can be read once. Request.GetBody stays nil, so net/http cannot resend it.
func newBody(b []byte) io.ReadCloser {
	if len(b) == 0 {
		return http.NoBody
	}
	return io.NopCloser(onceReader{bytes.NewReader(b)})
}

// onceReader hides every method of bytes.Reader but Read.
type onceReader struct{ io.Reader }

// cloneRequest returns a copy with its own body, so that beforeDial cannot change what is sent.
func cloneRequest(req *http.Request, body []byte) *http.Request {
	seen := req.Clone(req.Context())
	seen.Body = newBody(bytes.Clone(body))
	return seen
}

func (e *Executor) tlsConfig(up Upstream) *tls.Config {
	config := e.guard.policy.tlsConfig()
	if up.RootCAs != nil {
		config.RootCAs = up.RootCAs
	}
	if up.ClientCertificates != nil {
		config.Certificates = up.ClientCertificates
	}
	return config
}
