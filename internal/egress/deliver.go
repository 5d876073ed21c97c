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
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	maxCallbackBody = 256 << 10
	maxSnippet      = 4 << 10
	maxDrained      = 64 << 10
	maxMessageID    = 128
	// A connection that fails within quickFailure is retried at once. The usual cause is an idle connection that the
	// receiver has closed.
	quickFailure = time.Second
)

// Trigger says why an attempt is made.
type Trigger string

// The triggers.
const (
	Auto   Trigger = "auto"
	Manual Trigger = "manual"
)

// Attempt is one try to deliver a callback.
type Attempt struct {
	// URL is the caller's callback URL. It is checked again here.
	URL string
	// ID is the same for all attempts of a delivery. Letters, digits, _ and -, at most 128.
	ID string
	// Body is sent and signed as it is, at most 256 KiB.
	Body []byte
	// Number counts from 1.
	Number int
	// Trigger defaults to Auto.
	Trigger Trigger
	// Secrets sign the callback, newest first. At least one is required.
	Secrets []Secret
	// SigningKeys add Ed25519 signatures, newest first. They are optional.
	SigningKeys []SigningKey
	// MessageKeys add HTTP message signatures (RFC 9421), newest first. They are optional.
	MessageKeys []SigningKey
	// Headers are the endpoint's own, such as Authorization; see CheckCallbackHeader. Their values are scrubbed from
	// ResponseSnippet.
	Headers []Credential
	// Timeout of the attempt, at most 60 s. Zero: the deliverer's.
	Timeout time.Duration
	// RootCAs and ClientCertificates replace the policy's, unless they are nil. With either, the attempt gets its own
	// connection.
	RootCAs            *x509.CertPool
	ClientCertificates []tls.Certificate
	// Traceparent is the optional W3C trace context.
	Traceparent string
	// EndpointID names the endpoint. The v2a signatures are valid only for it.
	EndpointID string
}

// AttemptResult is how an attempt ended.
type AttemptResult struct {
	Verdict
	// Ours means that our forward proxy failed before it reached the receiver. The failure must not count against the
	// receiver.
	Ours bool
	// Unreached means that no connection was made, so nothing was sent. Another process may be able to reach the
	// receiver.
	Unreached bool
	// Status is zero if there was no response.
	Status int
	// Err is a fixed sentence for callers, without addresses or response data. It is empty if Class is Delivered.
	Err string
	// ErrorClass is one of the Error constants. Empty if Delivered.
	ErrorClass string
	// Cause is for our log only.
	Cause error
	// Address is the peer's address, or the proxy's. It is only for our log, and is empty without a connection.
	Address string
	// ResponseSnippet is the first 4 KiB of the response body.
	ResponseSnippet []byte
	// Tries is 2 after a retry of a quick failure, 0 if nothing was dialled, and otherwise 1.
	Tries int
	// Duration of the whole attempt.
	Duration time.Duration
	// Timing of the last try.
	Timing Timing
}

// DelivererConfig configures NewDeliverer.
type DelivererConfig struct {
	// Policy for destinations that callers chose.
	Policy Policy
	// Version is the product's, for User-Agent. Empty: dev.
	Version string
	// DocumentationURL is added to User-Agent. Empty: left out.
	DocumentationURL string
	// Timeout bounds one attempt, including the response body, and is at most 60 s. Zero means 15 s.
	Timeout time.Duration
	// Now is required. It gives the time for signatures and durations.
	Now func() time.Time
}

// Deliverer makes callback attempts. It is safe for concurrent use.
type Deliverer struct {
	policy    Policy
	transport *http.Transport
	userAgent string
	timeout   time.Duration
	now       func() time.Time
}

// NewDeliverer returns a Deliverer, or an error that names the missing field.
func NewDeliverer(config DelivererConfig) (*Deliverer, error) {
	if config.Now == nil {
		return nil, errors.New("deliverer config: Now is required")
	}
	userAgent := productName + cmp.Or(config.Version, defaultVersion)
	if config.DocumentationURL != "" {
		userAgent += " (+" + config.DocumentationURL + ")"
	}
	if config.Timeout < 0 || !plainValue(userAgent) {
		return nil, errors.New("deliverer config: Timeout must not be negative, Version and DocumentationURL must be printable ASCII")
	}
	if err := checkProxy(config.Policy.Proxy, config.Policy.ProxyAuthorization); err != nil {
		return nil, fmt.Errorf("deliverer config: %w", err)
	}
	return &Deliverer{
		policy:    config.Policy,
		transport: deliverTransport(config.Policy),
		userAgent: userAgent,
		timeout:   min(cmp.Or(config.Timeout, deliverTimeout), maxDeliverTimeout),
		now:       config.Now,
	}, nil
}

// deliverTransport returns a transport in which each attempt's own deadline bounds the wait for response headers.
func deliverTransport(policy Policy) *http.Transport {
	transport := NewTransport(policy)
	transport.ResponseHeaderTimeout = maxDeliverTimeout
	return transport
}

// Close drops idle connections.
func (d *Deliverer) Close() { d.transport.CloseIdleConnections() }

// Do makes the attempt. A redirect is a failed attempt and is not followed. The receiver may get the message twice (see
// AttemptResult.Tries); its id is the same.
func (d *Deliverer) Do(ctx context.Context, a Attempt) AttemptResult {
	started := d.now()
	result, _ := d.post(ctx, a, started, func(http.Header) {})
	result.Duration = d.now().Sub(started)
	return result
}

// post signs and posts the attempt. addHeaders runs for each request. post also returns the response headers, if any.
func (d *Deliverer) post(ctx context.Context, a Attempt, at time.Time, addHeaders func(http.Header)) (AttemptResult, http.Header) {
	if err := checkAttempt(a); err != nil {
		return AttemptResult{Verdict: Verdict{Class: Failed, Retry: true}, ErrorClass: ErrorInvalid, Err: failureText[ErrorInvalid], Cause: err}, nil
	}
	target, err := CheckURL(a.URL, d.policy)
	if err != nil {
		return d.finish(AttemptResult{}, nil, &BlockedError{cause: err}), nil
	}
	// Standard Webhooks has replaced v1a with v2a. Receivers that were written for earlier releases still verify v1a.
	signatures := []string{Sign(a.Secrets, a.ID, at, a.Body), SignEd25519(a.SigningKeys, a.ID, at, a.Body)}
	signature := strings.TrimSpace(strings.Join(append(signatures, signForEndpoint(a, at)...), " "))
	return d.send(ctx, a, at, func() *http.Request {
		req := d.request(target, a, at, signature)
		addHeaders(req.Header)
		return req
	})
}

// send makes one exchange, and a second if the first failed quickly. It uses the attempt's timeout and certificates. It
// also returns the response headers, if any.
func (d *Deliverer) send(ctx context.Context, a Attempt, at time.Time, build func() *http.Request) (AttemptResult, http.Header) {
	transport := d.transport
	if a.RootCAs != nil || a.ClientCertificates != nil {
		transport = d.ownTransport(a)
		defer transport.CloseIdleConnections()
	}
	ctx, cancel := context.WithTimeout(ctx, min(cmp.Or(a.Timeout, d.timeout), maxDeliverTimeout))
	defer cancel()
	scrub := newScrubber(a.Headers)
	unreached := true
	for try := 1; ; try++ {
		req := build()
		// net/http logs unsolicited bytes on an idle connection, and they could echo the endpoint's secret headers.
		req.Close = len(a.Headers) > 0
		result, header := d.try(ctx, transport, req)
		unreached = unreached && result.Unreached
		result.Tries, result.Unreached = try, unreached
		if try == 2 || !worthAnotherTry(result) || d.now().Sub(at) >= quickFailure {
			result.ResponseSnippet, _ = scrub.bytes(result.ResponseSnippet, maxSnippet)
			result.ResponseSnippet, _ = scrub.tail(result.ResponseSnippet)
			result.Cause = scrub.cause(result.Cause)
			return result, header
		}
	}
}

// ownTransport returns a transport without keep-alive, so that attempts with different certificates never share a
// connection.
func (d *Deliverer) ownTransport(a Attempt) *http.Transport {
	policy := d.policy
	if a.RootCAs != nil {
		policy.RootCAs = a.RootCAs
	}
	if a.ClientCertificates != nil {
		policy.ClientCertificates = a.ClientCertificates
	}
	transport := deliverTransport(policy)
	transport.DisableKeepAlives = true
	return transport
}

// worthAnotherTry reports whether the connection ended without a response. HTTP/2 ends a connection with frames, which
// net/http reports as a protocol error.
func worthAnotherTry(result AttemptResult) bool {
	return result.Status == 0 && slices.Contains([]string{ErrorConnect, ErrorReset, ErrorProtocol}, result.ErrorClass)
}

func checkAttempt(a Attempt) error {
	switch {
	case a.ID == "" || len(a.ID) > maxMessageID || strings.Trim(a.ID, idCharacters) != "":
		return errors.New("attempt: id must be letters, digits, _ and -")
	case len(a.Body) > maxCallbackBody:
		return fmt.Errorf("attempt: body is larger than %d bytes", maxCallbackBody)
	case a.Number < 1:
		return errors.New("attempt: number counts from 1")
	case a.Trigger != "" && a.Trigger != Auto && a.Trigger != Manual:
		return errors.New("attempt: unknown trigger")
	case !plainValue(a.Traceparent):
		return errors.New("attempt: traceparent is not a header value")
	case a.Timeout < 0:
		return errors.New("attempt: timeout must not be negative")
	case Sign(a.Secrets, a.ID, time.Time{}, nil) == "":
		return fmt.Errorf("attempt: %w", ErrNoSecret)
	}
	for _, h := range a.Headers {
		if err := checkCallbackCredential(h); err != nil {
			return fmt.Errorf("attempt: %w", err)
		}
	}
	return nil
}

const idCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

func (d *Deliverer) request(target *url.URL, a Attempt, at time.Time, signature string) *http.Request {
	header := d.header(a)
	header.Set("Content-Type", "application/json")
	header.Set(HeaderID, a.ID)
	header.Set(HeaderTimestamp, strconv.FormatInt(at.Unix(), 10))
	header.Set(HeaderSignature, signature)
	header.Set(HeaderContentDigest, ContentDigest(a.Body))
	header.Set("Countersign-Attempt", strconv.Itoa(a.Number))
	header.Set("Countersign-Trigger", string(cmp.Or(a.Trigger, Auto)))
	if a.Traceparent != "" {
		header.Set("Traceparent", a.Traceparent)
	}
	signMessage(a.MessageKeys, target, header, at)
	return &http.Request{
		Method: http.MethodPost, URL: target, Host: target.Host, Header: header,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Body: newBody(a.Body), ContentLength: int64(len(a.Body)),
	}
}

// header returns the headers of every request to an endpoint: its own, and User-Agent.
func (d *Deliverer) header(a Attempt) http.Header {
	header := make(http.Header)
	for _, h := range a.Headers {
		header.Set(h.Name, h.Value.reveal())
	}
	header.Set("User-Agent", d.userAgent)
	return header
}

func (d *Deliverer) try(ctx context.Context, transport *http.Transport, req *http.Request) (AttemptResult, http.Header) {
	var tunnel tunnelWatch
	ctx = tunnel.attach(ctx)
	watch := newStopwatch(d.now)
	ctx = httptrace.WithClientTrace(ctx, watch.trace())
	resp, err := transport.RoundTrip(req.WithContext(ctx)) // not a Client: it would follow redirects
	result := AttemptResult{}
	result.Timing, result.Address, err = watch.read(err)
	if err != nil {
		return d.finish(result, nil, tunnel.blame(withCause(ctx, err))), nil
	}
	defer func() { _ = resp.Body.Close() }()
	result.Status = resp.StatusCode
	if resp.StatusCode >= http.StatusOK { // the body of a 101 is the raw connection, which no deadline bounds
		result.ResponseSnippet = snippet(resp.Body)
	}
	return d.finish(result, resp.Header, nil), resp.Header
}

// snippet returns the start of a body. It drains some more, so that the connection can usually be reused. It ignores
// errors, because the status is already known.
func snippet(body io.Reader) []byte {
	var kept bytes.Buffer
	_, _ = io.CopyN(&kept, body, maxSnippet)
	_, _ = io.CopyN(io.Discard, body, maxDrained-maxSnippet)
	return kept.Bytes()
}

func (d *Deliverer) finish(result AttemptResult, header http.Header, err error) AttemptResult {
	result.Verdict = Classify(result.Status, header, err, d.now())
	switch {
	case err != nil:
		result.ErrorClass, result.Cause = failureClass(err), err
		result.Ours = result.ErrorClass == ErrorProxy
		result.Unreached = result.Address == "" && slices.Contains([]string{ErrorDNS, ErrorConnect, ErrorTLS, ErrorTimeout}, result.ErrorClass)
	case result.Class != Delivered:
		result.ErrorClass = ErrorStatus
	}
	if result.ErrorClass != "" {
		result.Err = result.message()
	}
	return result
}

// message returns the fixed sentence that tells a caller about a failure.
func (r AttemptResult) message() string {
	switch {
	case r.Status == http.StatusGone:
		return "the receiver answered 410 Gone: nothing more is sent there"
	case r.Class == Gone:
		return "the receiver asked that nothing more be sent there"
	case r.Class == Aborted:
		return "the receiver asked not to be sent this message again"
	case r.Status >= 300 && r.Status <= 399:
		return "the receiver answered with a redirect, which is not followed"
	case r.ErrorClass == ErrorTLS:
		return failureText[ErrorTLS] + tlsFault(r.Cause)
	}
	return failureText[r.ErrorClass]
}

// failureText has the sentence for each error class. The sentences are fixed, so that a caller cannot use callbacks to
// probe our network.
var failureText = map[string]string{
	ErrorInvalid:  "the callback could not be prepared",
	ErrorBlocked:  ErrBlocked.Error(),
	ErrorProxy:    "the callback could not be sent from our side",
	ErrorDNS:      "the name could not be resolved",
	ErrorConnect:  "no connection could be made",
	ErrorTLS:      "no secure connection could be made",
	ErrorTimeout:  "no answer in time",
	ErrorCanceled: "the attempt was interrupted",
	ErrorReset:    "the connection ended before an answer",
	ErrorProtocol: "the answer was not valid HTTP",
	ErrorStatus:   "the receiver did not answer 2xx",
	ErrorConsent:  "the receiver did not ask for callbacks",
}
