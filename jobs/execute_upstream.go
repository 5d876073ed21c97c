package jobs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"countersign/approvals"
	"countersign/credential"
	"countersign/egress"
	"countersign/internal/upstreamauth"
	"countersign/policy"
)

// CheckUpstreams reports every upstream of a configuration that cannot be called, because of its egress settings or its
// certificates. Without this check, the mistake would first show when an approved call fails. It runs no credential
// programs.
func CheckUpstreams(config *policy.Config) error {
	var errs []error
	for _, u := range config.Upstreams {
		keys, err := parseTLS(u)
		up := upstreamOf(u, keys)
		for _, c := range u.Credentials {
			up.Credentials = append(up.Credentials, egress.Credential{Name: c.Header, Value: credentialOrPlaceholder(c)})
		}
		if err := errors.Join(err, egress.CheckUpstream(up), upstreamauth.Check(u.Auth)); err != nil {
			errs = append(errs, fmt.Errorf("upstream %q: %w", u.Name, err))
		}
	}
	return errors.Join(errs...)
}

// CheckSignIn fetches a token for an upstream, as a call would. It does not make a call.
func CheckSignIn(ctx context.Context, executor *egress.Executor, u policy.Upstream, now func() time.Time) error {
	keys, err := parseTLS(u)
	if err == nil {
		_, err = upstreamauth.New(executor, now).Get(ctx, u, upstreamOf(u, keys))
	}
	return err
}

// credentialOrPlaceholder returns a credential's value, or a placeholder if a program prints it.
func credentialOrPlaceholder(c policy.Credential) egress.Secret {
	if _, program := c.Value.Exec(); program {
		return egress.NewSecret(c.Prefix + "printed")
	}
	return egress.NewSecret(c.Prefix + c.Value.Reveal())
}

// upstreamOf converts a configured upstream for package egress, without its credentials.
func upstreamOf(u policy.Upstream, keys tlsMaterial) egress.Upstream {
	out := egress.Upstream{
		Name: u.Name, BaseURL: u.BaseURL, Timeout: u.Timeout, IdleTimeout: u.IdleTimeout, MaxResponseBytes: u.MaxResponseBytes,
		RequestHeaders: u.RequestHeaders, ResponseHeaders: u.ResponseHeaders, Paths: u.Paths,
		RootCAs: keys.authorities, ClientCertificates: keys.certificates, Proxy: u.Proxy, ObjectStore: upstreamauth.ObjectStore(u.Auth),
	}
	if !u.ProxyAuthorization.IsZero() {
		out.ProxyAuthorization = egress.NewSecret(u.ProxyAuthorization.Reveal())
	}
	return out
}

// upstreamFor returns the ticket's upstream with its credentials. Credential programs and token requests run here: after
// the claim, so the audit trail shows why they ran, and before the send intent.
func (x *execution) upstreamFor(ctx context.Context, t approvals.Ticket) (egress.Upstream, error) {
	keys, err := x.r.tlsCache.of(x.upstream)
	if err != nil {
		return egress.Upstream{}, err
	}
	up := upstreamOf(x.upstream, keys)
	// request_headers was checked at submit. The approved headers are sent even if the list has changed since.
	up.RequestHeaders = nil
	for _, h := range t.Call.Headers {
		up.RequestHeaders = append(up.RequestHeaders, h.Name)
	}
	up.SuccessStatus = func(status int) bool { return t.Plan.Succeeded(status, ranges(x.upstream.Success)) }
	for _, c := range x.upstream.Credentials {
		value := egress.NewSecret(c.Prefix + c.Value.Reveal())
		if program, ok := programOf(c); ok {
			if value, err = x.r.credentials.Read(ctx, program); err != nil {
				return egress.Upstream{}, fmt.Errorf("read the credential for header %s: %w", c.Header, err)
			}
		}
		up.Credentials = append(up.Credentials, egress.Credential{Name: c.Header, Value: value})
	}
	if up.Auth = x.auth; up.Auth == nil {
		up.Auth, err = x.r.auth.Get(ctx, x.upstream, up)
	}
	return up, err
}

func ranges(of []policy.StatusRange) []approvals.StatusRange {
	out := make([]approvals.StatusRange, 0, len(of))
	for _, r := range of {
		out = append(out, approvals.StatusRange{From: r.From, To: r.To})
	}
	return out
}

func programOf(c policy.Credential) (credential.Command, bool) {
	argv, ok := c.Value.Exec()
	return credential.Command{Argv: argv, Prefix: c.Prefix, Cache: c.Cache}, ok
}

// credentialsRefused drops the cached output of the upstream's credential programs.
func (x *execution) credentialsRefused() {
	for _, c := range x.upstream.Credentials {
		if program, ok := programOf(c); ok {
			x.r.credentials.Refused(program)
		}
	}
}

// requestOf builds the request. Unless the caller set an Idempotency-Key, the ticket's id is used, so every attempt has
// the same key.
func (x *execution) requestOf(call approvals.Call) egress.Request {
	out := egress.Request{Method: call.Method, Path: call.Path, RawQuery: call.Query, Body: call.Body, IdempotencyKey: x.id, Over: x.conn}
	for _, h := range call.Headers {
		out.Headers = append(out.Headers, egress.Header{Name: h.Name, Value: h.Value})
	}
	if x.upstream.Receipt {
		out.Receipt = func() string { return x.receipt }
	}
	if x.sink != nil {
		out.StreamEnd = x.streamEnd()
		out.Answer = func(status int, headers []egress.Header, length int64) io.Writer {
			return x.sink.Head(status, headersOf(headers), length)
		}
	}
	return out
}

func headersOf(kept []egress.Header) []approvals.Header {
	out := make([]approvals.Header, 0, len(kept))
	for _, h := range kept {
		out = append(out, approvals.Header{Name: h.Name, Value: h.Value})
	}
	return out
}

// tlsMaterial holds the CAs and the client certificate for a server. The zero value means the system's CAs and no
// client certificate.
type tlsMaterial struct {
	authorities  *x509.CertPool
	certificates []tls.Certificate
}

// parseTLS parses an upstream's certificates. Its errors never quote them.
func parseTLS(u policy.Upstream) (out tlsMaterial, err error) {
	if !u.CA.IsZero() {
		if out.authorities, err = x509.SystemCertPool(); err != nil {
			out.authorities = x509.NewCertPool() // the system has no CAs
		}
		if !out.authorities.AppendCertsFromPEM([]byte(u.CA.Reveal())) {
			return tlsMaterial{}, fmt.Errorf("%s does not contain a PEM certificate", u.CA.Ref())
		}
	}
	if u.Certificate.IsZero() {
		return out, nil
	}
	pair, err := tls.X509KeyPair([]byte(u.Certificate.Reveal()), []byte(u.CertificateKey.Reveal()))
	if err != nil {
		return tlsMaterial{}, fmt.Errorf("%s and %s do not contain a matching PEM certificate and key", u.Certificate.Ref(), u.CertificateKey.Ref())
	}
	out.certificates = []tls.Certificate{pair}
	return out, nil
}

const tlsCacheSize = 1024

// tlsCache caches the parsed certificates of upstreams by their PEM text.
type tlsCache struct {
	parsed *lru.Cache[tlsKey, tlsMaterial]
}

type tlsKey struct{ ca, certificate, key string }

func (c tlsCache) of(u policy.Upstream) (tlsMaterial, error) {
	if u.CA.IsZero() && u.Certificate.IsZero() {
		return tlsMaterial{}, nil
	}
	key := tlsKey{u.CA.Reveal(), u.Certificate.Reveal(), u.CertificateKey.Reveal()}
	if t, ok := c.parsed.Get(key); ok {
		return t, nil
	}
	t, err := parseTLS(u)
	if err == nil {
		c.parsed.Add(key, t)
	}
	return t, err
}
