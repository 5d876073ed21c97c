package policy

import (
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/config"
	"countersign/policy/phrase"
	"countersign/policy/urlpath"
	"countersign/policy/yamlfile"
)

const (
	defaultConcurrency    = 4
	maxConcurrency        = 100
	defaultAttempt        = 15 * time.Second
	maxAttempt            = 30 * time.Second
	defaultDisable        = 5 * day
	maxSchedule           = 20
	maxRetry              = day
	maxCallbackSecrets    = 10
	verificationWaived    = "waived"
	verificationRequired  = "required"
	signatureWithEd25519  = "ed25519"
	signatureWithHMACOnly = "hmac"
)

// ownCallbackHeaders are the prefixes of headers that Countersign sets on callbacks. An endpoint may not set them.
var ownCallbackHeaders = []string{"content-", "countersign-", "proxy-", "signature", "traceparent", "tracestate", "user-agent", "webhook-"}

type endpointDraft struct {
	Endpoint
	at      yamlfile.Pos
	origin  yamlfile.Word
	verify  yamlfile.Word
	ed25519 yamlfile.Pos // position of the field that needs a signing key, or zero
	// required is set if the origin itself requires verification, which overrides the caller's setting.
	required bool
}

// callbacks decodes a caller's callback origins and secrets.
func (d *decoder) callbacks(c *callerDraft) yamlfile.Field {
	return func(n ast.Node) {
		var one Secret
		var verification yamlfile.Word
		m, ok := n.(*ast.MappingNode)
		required := []string{"origins"}
		onlyFindings := ok && len(m.Values) == 1 && yamlfile.HasField(m, "findings") // for a caller that follows the events
		if onlyFindings {
			required = nil
		}
		d.Object(n, "callbacks", yamlfile.Fields{
			"origins":      d.List("origins", d.endpoint(c)),
			"secret":       d.Secret(&one, signingKey),
			"secrets":      d.callbackSecrets(c),
			"verification": d.Choice(&verification, verificationRequired, verificationWaived),
			"default":      d.defaultCallback(c),
			"findings":     d.Boolean(&c.findings),
			"alert":        d.Channel(&c.alert),
		}, required...)
		for i := range c.endpoints {
			e := &c.endpoints[i]
			e.Waived = e.Waived || verification.Text == verificationWaived && !e.required
		}
		switch {
		case !ok, onlyFindings:
		case yamlfile.HasField(m, "secret") && yamlfile.HasField(m, "secrets"):
			d.Problem(d.At(n), "keep secrets, newest first", "callbacks has both secret and secrets")
		case !yamlfile.HasField(m, "secret") && !yamlfile.HasField(m, "secrets"):
			d.Problem(d.At(n), "", `callbacks needs the field "secret" or "secrets"`)
		case !one.IsZero():
			c.secrets = []CallbackSecret{{Secret: one}}
		}
	}
}

// endpoint decodes an origin, alone or with its settings.
func (d *decoder) endpoint(c *callerDraft) yamlfile.Field {
	return func(n ast.Node) {
		e := endpointDraft{at: d.At(n)}
		e.Concurrency, e.Timeout, e.DisableAfter = defaultConcurrency, defaultAttempt, defaultDisable
		if _, plain := n.(*ast.MappingNode); plain {
			d.endpointFields(&e, n)
		} else {
			d.Label = "origins"
			d.Word(&e.origin)(n)
		}
		if e.origin.Text == "" {
			return
		}
		if slices.ContainsFunc(c.endpoints, func(before endpointDraft) bool { return before.origin.Text == e.origin.Text }) {
			d.Problem(e.origin.At, "", "origins has %q twice", phrase.Shorten(e.origin.Text))
			return
		}
		c.endpoints = append(c.endpoints, e)
	}
}

func (d *decoder) endpointFields(e *endpointDraft, n ast.Node) {
	var verification, payload, signature, message yamlfile.Word
	d.Object(n, "an origin", yamlfile.Fields{
		"origin":            d.Word(&e.origin),
		"verify":            d.Word(&e.verify),
		"verification":      d.Choice(&verification, verificationRequired, verificationWaived),
		"payload":           d.Choice(&payload, "auto", "full", "thin"),
		"signature":         d.Choice(&signature, signatureWithHMACOnly, signatureWithEd25519),
		"message_signature": d.Choice(&message, "none", "rfc9421"),
		"schedule":          d.schedule(&e.Schedule),
		"concurrency":       d.Number(&e.Concurrency, new(yamlfile.Pos), 1, maxConcurrency),
		"rate":              d.rate(&e.Rate),
		"timeout":           d.Duration(&e.Timeout, time.Second, maxAttempt),
		"headers":           d.credentials("headers", &e.Headers, callbackHeader),
		"ca":                d.Secret(&e.CA, config.Authorities),
		"certificate":       d.certificate(&e.Certificate, &e.CertificateKey),
		"disable_after":     d.Duration(&e.DisableAfter, time.Hour, 30*day),
	}, "origin")
	e.Waived, e.required = verification.Text == verificationWaived, verification.Text == verificationRequired
	if payload.Text != "auto" {
		e.Payload = payload.Text
	}
	if e.Ed25519 = signature.Text == signatureWithEd25519; e.Ed25519 {
		e.ed25519 = signature.At
	}
	if e.MessageSignature = message.Text == "rfc9421"; e.MessageSignature {
		e.ed25519 = message.At
	}
	if e.verify.Text != "" {
		e.Verify = d.verifyPath(e.verify)
	}
}

// verifyPath checks the verification path, which is appended to the origin unchanged.
func (d *decoder) verifyPath(w yamlfile.Word) string {
	if _, plain := urlpath.Split(w.Text); !strings.HasPrefix(w.Text, "/") || strings.ContainsAny(w.Text, "?# \\") || !plain {
		d.Problem(w.At, "write /countersign/verify", "verify must be an unambiguous path that begins with a slash and has no query")
		return ""
	}
	return w.Text
}

// schedule decodes the waits before each attempt.
func (d *decoder) schedule(dst *[]time.Duration) yamlfile.Field {
	return d.CappedList("schedule", maxSchedule, func(n ast.Node) {
		d.Label = "schedule"
		wait := time.Duration(-1)
		if d.Duration(&wait, 0, maxRetry)(n); wait >= 0 {
			*dst = append(*dst, wait)
		}
	})
}

// callbackHeader refuses a header that may not be set on callbacks. The name is in lower case.
func callbackHeader(lower string) error {
	if slices.ContainsFunc(ownCallbackHeaders, func(own string) bool { return strings.HasPrefix(lower, own) }) {
		return errors.New("is set by Countersign and cannot be overridden")
	}
	return nil
}

// callbackSecrets decodes one to ten secrets, each with an optional expiry. One must have no expiry, or a file that
// loads today could later stop signing.
func (d *decoder) callbackSecrets(c *callerDraft) yamlfile.Field {
	return func(n ast.Node) {
		lasting, before := false, len(d.Problems)
		d.CappedList("secrets", maxCallbackSecrets, func(item ast.Node) {
			var s CallbackSecret
			var until yamlfile.Word
			if _, ok := item.(*ast.MappingNode); ok {
				d.Object(item, "a secret", yamlfile.Fields{"secret": d.Secret(&s.Secret, signingKey), "until": d.Word(&until)}, "secret")
			} else {
				d.Secret(&s.Secret, signingKey)(item)
			}
			if until.Text != "" {
				s.Until = d.instant(until)
			}
			lasting = lasting || until.Text == ""
			if slices.ContainsFunc(c.secrets, func(b CallbackSecret) bool { return b.Ref() == s.Ref() }) && !s.IsZero() {
				d.Problem(d.At(item), "", "secrets has %s twice", s.Ref())
			}
			if !s.IsZero() {
				c.secrets = append(c.secrets, s)
			}
		})(n)
		if !lasting && len(d.Problems) == before {
			d.Problem(d.At(n), "", "every secret has an until date: leave it out of one, or callbacks could not be signed after the last")
		}
	}
}

// certificate decodes a client certificate and its key.
func (d *decoder) certificate(certificate, key *Secret) yamlfile.Field {
	return func(n ast.Node) {
		before := len(d.Problems)
		d.Object(n, "certificate", yamlfile.Fields{
			"certificate": d.Secret(certificate, config.Authorities),
			"key":         d.Secret(key, nil),
		}, "certificate", "key")
		if len(d.Problems) > before || d.NoSecrets {
			return
		}
		if _, err := tls.X509KeyPair([]byte(certificate.Reveal()), []byte(key.Reveal())); err != nil {
			d.Problem(d.At(n), "", "what %s and %s hold is not a matching certificate and key", certificate.Ref(), key.Ref())
		}
	}
}

// checkEndpoints checks a caller's origins against the egress policy.
func (d *decoder) checkEndpoints(c *callerDraft) {
	seen := make(map[string]bool)
	for i := range c.endpoints {
		e := &c.endpoints[i]
		o, ok := d.origin(e.origin)
		if ok && seen[o] {
			d.Problem(e.origin.At, "", "the origin %s is listed twice", o)
		}
		seen[o], e.Origin = true, o
		if e.ed25519.Src != nil && len(d.Service.Signing.Keys) == 0 && !d.sections["signing"] {
			d.Problem(e.ed25519, "set signing.keys", "this signature needs a signing key")
		}
	}
}
