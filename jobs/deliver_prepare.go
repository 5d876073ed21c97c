package jobs

import (
	"context"
	"time"

	"countersign/internal/egress"
	"countersign/jobs/upstream"
	"countersign/jobs/upstream/credexec"
	"countersign/policy"
)

// unusableError means that the configuration allows no callback to an endpoint. Its text is constant, so it is safe to
// show.
type unusableError struct{ why string }

func (e *unusableError) Error() string { return e.why }

// prepareAttempt returns an attempt with the endpoint's secrets, keys, certificates and headers, but no payload. It
// returns an unusableError if a retry would not help.
func (r *Runner) prepareAttempt(ctx context.Context, config *policy.Config, caller policy.Caller, e policy.Endpoint) (egress.Attempt, error) {
	a := egress.Attempt{Timeout: e.Timeout}
	for _, s := range caller.LiveSecrets(r.store.Now()) {
		secret, err := egress.ParseSecret(s.Reveal())
		if err != nil {
			return a, &unusableError{"the caller's callback secret is invalid"}
		}
		a.Secrets = append(a.Secrets, secret)
	}
	if len(a.Secrets) == 0 {
		return a, &unusableError{"the caller has no current callback secret"}
	}
	if e.Ed25519 || e.MessageSignature {
		keys, err := signingKeys(config)
		if err != nil {
			return a, err
		}
		if e.Ed25519 {
			a.SigningKeys = keys
		}
		if e.MessageSignature {
			a.MessageKeys = keys
		}
	}
	keys, err := upstream.ParseTLS(policy.Upstream{CA: e.CA, Certificate: e.Certificate, CertificateKey: e.CertificateKey})
	if err != nil {
		return a, &unusableError{"the endpoint's certificates are invalid"}
	}
	a.RootCAs, a.ClientCertificates = keys.Authorities, keys.Certificates
	a.Headers, err = r.sender.ReadCredentials(ctx, e.Headers)
	return a, err
}

func signingKeys(config *policy.Config) (out []egress.SigningKey, err error) {
	for _, k := range config.Signing.Keys {
		key, err := egress.ParseSigningKey(k.Reveal())
		if err != nil {
			return nil, &unusableError{"a signing key is invalid"}
		}
		out = append(out, key)
	}
	return out, nil
}

// headersTimeout is the longest time that an endpoint's header programs can take. They run one after another, before
// the attempt's own timeout starts.
func headersTimeout(e policy.Endpoint) (all time.Duration) {
	for _, c := range e.Headers {
		if _, ok := c.Value.Exec(); ok {
			all += credexec.DefaultTimeout
		}
	}
	return all
}
