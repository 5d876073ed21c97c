package upstream

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/egress"
	"countersign/jobs/upstream/credexec"
	"countersign/jobs/upstream/upstreamauth"
	"countersign/policy"
)

// Check reports why an upstream cannot be called, because of its egress settings or its keys. It runs no credential
// programs.
func Check(u policy.Upstream) error {
	keys, err := ParseTLS(u)
	up := target(u, keys)
	for _, c := range u.Credentials {
		value := c.Value.Reveal()
		if _, program := programOf(c); program {
			value = "printed"
		}
		up.Credentials = append(up.Credentials, egress.Credential{Name: c.Header, Value: egress.NewSecret(c.Prefix + value)})
	}
	return errors.Join(err, egress.CheckUpstream(up), upstreamauth.Check(u.Auth))
}

// CheckSignIn fetches a token for an upstream, as a call would. It does not make a call.
func CheckSignIn(ctx context.Context, executor *egress.Executor, u policy.Upstream, now func() time.Time) error {
	keys, err := ParseTLS(u)
	if err == nil {
		_, err = upstreamauth.New(executor, now).Get(ctx, u, target(u, keys))
	}
	return err
}

// target converts a configured upstream for package egress, without its credentials.
func target(u policy.Upstream, keys TLS) egress.Upstream {
	out := egress.Upstream{
		Name: u.Name, BaseURL: u.BaseURL, Timeout: u.Timeout, IdleTimeout: u.IdleTimeout, MaxResponseBytes: u.MaxResponseBytes,
		RequestHeaders: u.RequestHeaders, ResponseHeaders: callcheck.WithImplied(u.ResponseHeaders), NameDropped: u.Protocol != policy.ProtocolMCP, Paths: u.Paths, SetHeaders: u.SetHeaders,
		RootCAs: keys.Authorities, ClientCertificates: keys.Certificates, Proxy: u.Proxy, ObjectStore: upstreamauth.ObjectStore(u.Auth),
	}
	if u.BaseURL != nil && u.BaseURL.RawQuery != "" { // package mcpclient sends it with each request
		out.BaseURL = new(*u.BaseURL)
		out.BaseURL.RawQuery = ""
	}
	if !u.ProxyAuthorization.IsZero() {
		out.ProxyAuthorization = egress.NewSecret(u.ProxyAuthorization.Reveal())
	}
	return out
}

// withCredentials returns the call's upstream with its credentials. Credential programs and token requests run here.
func (s *Sender) withCredentials(ctx context.Context, c *Call) (egress.Upstream, error) {
	keys, err := s.tlsOf(c.Upstream)
	if err != nil {
		return egress.Upstream{}, err
	}
	up := target(c.Upstream, keys)
	up.RequestHeaders = nil // the approved headers are sent even if request_headers has changed since
	for _, h := range c.Request.Headers {
		up.RequestHeaders = append(up.RequestHeaders, h.Name)
	}
	up.SuccessStatus = c.Upstream.Succeeded
	if c.Success != nil {
		up.SuccessStatus = func(status int) bool { return approvals.Plan{}.Succeeded(status, c.Success) }
	}
	up.Credentials, err = s.ReadCredentials(ctx, c.Upstream.Credentials)
	if err != nil {
		return egress.Upstream{}, err
	}
	up.Auth = c.auth
	if up.Auth == nil {
		up.Auth, err = s.auth.Get(ctx, c.Upstream, up)
	}
	return up, err
}

// CheckCredentials reports why an upstream's credentials cannot be read now. It runs their programs and fetches a token,
// as a call would.
func (s *Sender) CheckCredentials(ctx context.Context, u policy.Upstream) error {
	_, err := s.withCredentials(ctx, &Call{Upstream: u})
	return err
}

// CheckProgram runs a credential's program, as a call would. It reports false if the credential has none.
func CheckProgram(ctx context.Context, c policy.Credential, now func() time.Time) (ran bool, err error) {
	program, ok := programOf(c)
	if !ok {
		return false, nil
	}
	source, err := credexec.New(credexec.Config{Now: now})
	if err == nil {
		_, err = source.Read(ctx, program)
	}
	return true, err
}

// ReadCredentials returns the values of credentials, and runs the programs that print them. Callbacks use it too.
func (s *Sender) ReadCredentials(ctx context.Context, all []policy.Credential) (out []egress.Credential, err error) {
	for _, c := range all {
		value := egress.NewSecret(c.Prefix + c.Value.Reveal())
		if program, ok := programOf(c); ok {
			if value, err = s.cfg.Credentials.Read(ctx, program); err != nil {
				return nil, fmt.Errorf("read the credential for header %s: %w", c.Header, err)
			}
		}
		out = append(out, egress.Credential{Name: c.Header, Value: value})
	}
	return out, nil
}

func programOf(c policy.Credential) (credexec.Command, bool) {
	argv, ok := c.Value.Exec()
	return credexec.WithEnv(credexec.Command{Argv: argv, Prefix: c.Prefix, Cache: c.Cache}, c.Value.ExecEnv()), ok
}

func runsProgram(u policy.Upstream) bool {
	return slices.ContainsFunc(u.Credentials, func(c policy.Credential) bool {
		_, program := c.Value.Exec()
		return program
	})
}

// dropCredentials drops the cached output of an upstream's credential programs, after the upstream has rejected it.
func (s *Sender) dropCredentials(u policy.Upstream) {
	for _, c := range u.Credentials {
		if program, ok := programOf(c); ok {
			s.cfg.Credentials.Refused(program)
		}
	}
}

// TLS holds the CAs and the client certificate for a server. The zero value means the system's CAs and no
// client certificate.
type TLS struct {
	Authorities  *x509.CertPool
	Certificates []tls.Certificate
}

// ParseTLS parses an upstream's certificates. Its errors never quote them.
func ParseTLS(u policy.Upstream) (out TLS, err error) {
	if !u.CA.IsZero() {
		out.Authorities, err = x509.SystemCertPool()
		if err != nil {
			out.Authorities = x509.NewCertPool() // the system has no CAs
		}
		if !out.Authorities.AppendCertsFromPEM([]byte(u.CA.Reveal())) {
			return TLS{}, fmt.Errorf("%s does not contain a PEM certificate", u.CA.Ref())
		}
	}
	if u.Certificate.IsZero() {
		return out, nil
	}
	pair, err := tls.X509KeyPair([]byte(u.Certificate.Reveal()), []byte(u.CertificateKey.Reveal()))
	if err != nil {
		return TLS{}, fmt.Errorf("%s and %s do not contain a matching PEM certificate and key", u.Certificate.Ref(), u.CertificateKey.Ref())
	}
	out.Certificates = []tls.Certificate{pair}
	return out, nil
}

const tlsCacheSize = 1024

// tlsKey is the PEM text of an upstream's certificates.
type tlsKey struct{ ca, certificate, key string }

// tlsOf is ParseTLS with a cache.
func (s *Sender) tlsOf(u policy.Upstream) (TLS, error) {
	if u.CA.IsZero() && u.Certificate.IsZero() {
		return TLS{}, nil
	}
	key := tlsKey{u.CA.Reveal(), u.Certificate.Reveal(), u.CertificateKey.Reveal()}
	if t, ok := s.tls.Get(key); ok {
		return t, nil
	}
	t, err := ParseTLS(u)
	if err == nil {
		s.tls.Add(key, t)
	}
	return t, err
}
