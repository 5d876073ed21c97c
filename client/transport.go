package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode/utf16"
)

// TransportConfig configures Client.Transport.
type TransportConfig struct {
	// Upstream is the configured name of the API that requests are for. Required.
	Upstream string
	// BaseURL is the upstream's base URL. The rest of a request's URL becomes the call's path, and requests for other
	// URLs are refused. If it is empty, the path is used as is and the host is ignored.
	BaseURL string
	// Justification is shown to the approvers. A request's Countersign-Justification header overrides it.
	Justification string
	// Metadata comes back with the tickets.
	Metadata map[string]string
	// MaxBody limits a request's body, which is buffered for retries. The default is 1 MiB, the same as the server's.
	MaxBody int64
}

// Transport is an http.RoundTripper whose calls wait for their approval. See Client.Transport.
type Transport struct {
	client *Client
	config TransportConfig
	base   *url.URL
}

var _ http.RoundTripper = (*Transport)(nil)

const defaultMaxBody = 1 << 20

// Transport makes a RoundTripper for one upstream:
//
//	billing := &http.Client{Transport: transport}
//	res, err := billing.Do(req) // returns when the call was approved and made
//
// The request goes to the proxy, /proxy/{upstream}/…. If it needs approval, RoundTrip waits until
// the ticket is done or the request's context ends. It returns the upstream's status, headers and body.
//
// A call without a response is an error: *DeniedError, *ExpiredError, *CancelledError, *FailedError,
// *OutcomeUnknownError, or *NotDoneError if the context ended first. All unwrap to *TicketError, which
// holds the ticket. A refusal by Countersign is a *ProblemError. The http.Client's Timeout also ends the
// wait, so leave it zero or make it long enough for people to decide.
//
// Every request has an Idempotency-Key, its own or a generated one, which makes retries safe. The
// request's Authorization header is dropped, because Countersign adds the upstream's credentials.
func (c *Client) Transport(config TransportConfig) (*Transport, error) {
	if config.Upstream == "" {
		return nil, errors.New("client: TransportConfig.Upstream is missing")
	}
	if config.MaxBody <= 0 {
		config.MaxBody = defaultMaxBody
	}
	t := &Transport{client: c, config: config}
	if config.BaseURL != "" {
		base, err := baseURL(config.BaseURL, true)
		if err != nil {
			return nil, errors.New("client: TransportConfig.BaseURL must be a URL such as https://billing.internal/v1")
		}
		t.base, _ = url.Parse(base) // it has just been parsed
	}
	return t, nil
}

// RoundTrip submits one call and waits for its response.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	r, err := t.proxyRequest(req)
	if err != nil {
		return nil, err
	}
	res, err := t.exchange(req.Context(), r)
	if err != nil {
		return nil, err
	}
	if res.Header.Get(headerState) != "" { // Countersign's response about a ticket that is open, or ended without an upstream response
		_ = res.Body.Close()
		return t.await(req, r, res.Header.Get(headerTicket))
	}
	return t.relocate(req, res), nil
}

// linkTarget matches the URL of an entry in a Link header.
var linkTarget = regexp.MustCompile(`<[^<>]*>`)

// relocate turns the proxy URLs in a response back into those of the upstream, so that they can be requested through
// this Transport.
func (t *Transport) relocate(req *http.Request, res *http.Response) *http.Response {
	res.Request = req
	for _, name := range []string{"Location", "Content-Location"} {
		for i, target := range res.Header[name] {
			res.Header[name][i] = t.upstreamURL(req, target)
		}
	}
	for i, line := range res.Header["Link"] {
		res.Header["Link"][i] = linkTarget.ReplaceAllStringFunc(line, func(target string) string {
			return "<" + t.upstreamURL(req, strings.Trim(target, "<>")) + ">"
		})
	}
	return res
}

// upstreamURL converts a URL at the proxy. It returns any other URL unchanged.
func (t *Transport) upstreamURL(req *http.Request, target string) string {
	before, rest, proxied := strings.Cut(target, t.prefix()+"/")
	if !proxied || strings.ContainsAny(before, "?#") {
		return target
	}
	rest = "/" + rest
	if t.base != nil {
		rest = t.base.EscapedPath() + rest
	}
	if before == "" {
		return rest
	}
	return req.URL.Scheme + "://" + req.URL.Host + rest
}

// prefix returns the upstream's path prefix at the proxy.
func (t *Transport) prefix() string { return "/proxy/" + url.PathEscape(t.config.Upstream) }

// await waits for a ticket to end and returns its stored response.
func (t *Transport) await(req *http.Request, r request, id string) (*http.Response, error) {
	ticket, err := t.client.Wait(req.Context(), id)
	if err != nil {
		return nil, err
	}
	if ticket.State != Succeeded && ticket.State != Failed {
		return nil, ticket.Err()
	}
	result, err := t.client.Result(req.Context(), id)
	switch {
	case errors.Is(err, ErrNoResult) && ticket.Err() != nil:
		return nil, ticket.Err()
	case errors.Is(err, ErrNoResult):
		return nil, &NoAnswerError{TicketError{ticket}}
	case err != nil:
		return nil, fmt.Errorf("ticket %s is %s: %w", id, ticket.State, err)
	case ticket.contradicts(result.Status):
		return nil, ticket.Err()
	case result.Truncated && req.Method != http.MethodHead:
		return nil, &TruncatedError{TicketError{ticket}}
	}
	res := result.response(req, id)
	if !redirect(res) {
		return res, nil
	}
	// Only the proxy can rewrite the redirect. The key is the same, so the call is not sent again.
	if res, err = t.exchange(req.Context(), r); err != nil {
		return nil, fmt.Errorf("ticket %s is %s: %w", id, ticket.State, err)
	}
	return t.relocate(req, res), nil
}

// contradicts reports whether the ticket's finding says the opposite of its response, which has this status.
func (t Ticket) contradicts(status int) bool {
	looksEffective := t.State == Succeeded || (t.MayHaveBeenMade && status < http.StatusBadRequest)
	return t.Finding != nil && looksEffective != (t.Finding.Outcome == Succeeded)
}

// proxyRequest rewrites the request for the proxy.
func (t *Transport) proxyRequest(req *http.Request) (request, error) {
	path, err := t.path(req.URL)
	if err != nil {
		_ = closeBody(req)
		return request{}, err
	}
	body, err := t.body(req)
	if err != nil {
		return request{}, err
	}
	header := req.Header.Clone()
	if header == nil {
		header = make(http.Header)
	}
	for _, name := range []string{"Authorization", "User-Agent", "Connection", "Te", "Upgrade"} {
		header.Del(name)
	}
	header.Set("Countersign-Async", "true")
	if header.Get("Idempotency-Key") == "" {
		header.Set("Idempotency-Key", rand.Text())
	}
	if t.config.Justification != "" && header.Get("Countersign-Justification") == "" {
		header.Set("Countersign-Justification", escapeHeader(t.config.Justification))
	}
	if len(t.config.Metadata) > 0 && header.Get("Countersign-Metadata") == "" {
		raw, err := json.Marshal(t.config.Metadata)
		if err != nil {
			return request{}, fmt.Errorf("write the metadata as JSON: %w", err)
		}
		header.Set("Countersign-Metadata", escapeJSON(raw))
	}
	// Do not ask the proxy to wait: only its response names the ticket, and the context may end before that.
	return request{method: req.Method, path: path, header: header, body: body, safe: true}, nil
}

// path returns the URL path at the proxy. It keeps the request's escaping and does not clean the path.
func (t *Transport) path(u *url.URL) (string, error) {
	path := u.EscapedPath()
	if t.base != nil {
		rest, below := strings.CutPrefix(path, t.base.EscapedPath())
		if !strings.EqualFold(u.Scheme, t.base.Scheme) || !strings.EqualFold(u.Host, t.base.Host) || !below || (rest != "" && rest[0] != '/') {
			return "", fmt.Errorf("client: the request for %s is not below the base URL of upstream %s", u.Host, t.config.Upstream)
		}
		path = rest
	}
	if path == "" {
		path = "/"
	}
	path = t.prefix() + path
	if u.RawQuery != "" || u.ForceQuery {
		path += "?" + u.RawQuery
	}
	return path, nil
}

// body keeps the request's body, so that it can be sent again.
func (t *Transport) body(req *http.Request) ([]byte, error) {
	if req.Body == nil || req.Body == http.NoBody {
		return nil, nil
	}
	body, err := io.ReadAll(io.LimitReader(req.Body, t.config.MaxBody+1))
	err = errors.Join(err, closeBody(req))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the request's body: %w", err)
	case int64(len(body)) > t.config.MaxBody:
		return nil, fmt.Errorf("client: the request's body is larger than %d bytes", t.config.MaxBody)
	}
	return body, nil
}

func closeBody(req *http.Request) error {
	if req.Body == nil {
		return nil
	}
	return req.Body.Close()
}

// headerTicket is on every response that belongs to a ticket. headerState is also on those that Countersign wrote
// itself. An upstream cannot set either.
const (
	headerTicket = "Countersign-Ticket"
	headerState  = "Countersign-State"
)

// recorded reports whether a response belongs to a ticket or to an access record.
func recorded(res *http.Response) bool {
	return res.Header.Get(headerTicket) != "" || res.Header.Get("Countersign-Access-Record") != ""
}

// maxProblem is how much of a refusal is read, in bytes.
const maxProblem = 256 << 10

// longestCall bounds the wait for the response headers. The upstream's own timeout is usually shorter.
const longestCall = 10 * time.Minute

// exchange sends a request, with retries, and returns a recorded response, with its body unread.
func (t *Transport) exchange(ctx context.Context, r request) (*http.Response, error) {
	pause := firstPause
	for attempt := 1; ; attempt++ {
		res, err := t.head(ctx, r)
		if err == nil && recorded(res) {
			return res, nil
		}
		if err == nil {
			err = refusal(res, t.client.now())
		}
		err = r.explain(err)
		if attempt >= t.client.attempts || ctx.Err() != nil || !r.again(err) {
			return nil, err
		}
		if wait := max(jitter(pause), asked(err)); !reaches(ctx, wait) || !sleep(ctx, wait) {
			return nil, err
		}
		pause = min(2*pause, longestPause)
	}
}

var errNoProxy = fmt.Errorf("the response does not come from Countersign: %w", errAddress)

// refusal reads a response that belongs to no ticket.
func refusal(res *http.Response, now time.Time) error {
	defer func() { _ = res.Body.Close() }() // it was read as far as it is wanted
	if res.StatusCode < http.StatusBadRequest {
		return errNoProxy
	}
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxProblem)) // what there is of it
	return problemOf(res.StatusCode, res.Header, body, now)
}

// head sends a request once. The deadline applies to the response headers, not to the body.
func (t *Transport) head(ctx context.Context, r request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	late := time.AfterFunc(longestCall, cancel)
	res, err := t.client.send(ctx, r)
	late.Stop()
	if err != nil {
		cancel()
		return nil, err
	}
	res.Body = &closing{res.Body, cancel}
	return res, nil
}

// closing gives the request's resources back with the body.
type closing struct {
	io.ReadCloser
	cancel context.CancelFunc
}

// Close closes the body.
func (c *closing) Close() error {
	defer c.cancel()
	return c.ReadCloser.Close()
}

// escapeJSON writes non-ASCII characters as JSON escapes, because headers are ASCII.
func escapeJSON(raw []byte) string {
	var b strings.Builder
	for _, r := range string(raw) {
		switch {
		case r < 0x80:
			b.WriteRune(r)
		case r < 0x10000:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			high, low := utf16.EncodeRune(r)
			fmt.Fprintf(&b, `\u%04x\u%04x`, high, low)
		}
	}
	return b.String()
}

// escapeHeader percent-encodes the percent sign and every byte that is not printable ASCII.
func escapeHeader(text string) string {
	var b strings.Builder
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '%' {
			fmt.Fprintf(&b, "%%%02X", c)
			continue
		}
		b.WriteByte(text[i])
	}
	return b.String()
}
