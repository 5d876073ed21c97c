package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// CallbackConfig configures VerifyCallback and NewVerifier. At least one of Secrets, PublicKeys and JWKS is required. A
// request passes if any of them verifies it.
type CallbackConfig struct {
	// Secrets are the caller's webhook secrets (whsec_…): the current one and, during a rotation, the previous one.
	Secrets []Secret
	// Caller is the caller's name in Countersign. Events for other callers are refused. It is required with PublicKeys
	// or JWKS, because the same Ed25519 keys sign the events of all callers, so one caller could replay its events to
	// another. Set AnyCaller instead to accept events for all callers.
	Caller    string
	AnyCaller bool
	// ReceivedAt is the receiver's public origin, such as https://payroll.example.com. If it is set, each request needs
	// an HTTP message signature (RFC 9421) for that origin, so Caller is not needed. PublicKeys or JWKS is then
	// required, Secrets are ignored, and the endpoint must be configured with message_signature: rfc9421. If it is
	// empty, Standard Webhooks signatures are used.
	ReceivedAt string
	// PublicKeys verify Ed25519 signatures (whpk_…).
	PublicKeys []string
	// JWKS is the URL of the public keys, such as https://countersign.example.com/.well-known/jwks.json. The keys are
	// fetched on first use and refreshed after an hour. They are also refreshed when none matches, at most once a
	// minute.
	JWKS string
	// HTTPClient fetches the JWKS. The default has timeouts and follows no redirects.
	HTTPClient *http.Client
	// Tolerance is how far the timestamp may be from now, in either direction. The default is 5 minutes.
	Tolerance time.Duration
	// MaxBody limits the body in bytes. The default is 512 KiB; Countersign sends at most 256 KiB.
	MaxBody int64
	// Seen records handled events, so that duplicates do not reach the handler. If it is nil, delivery is at least
	// once.
	Seen Seen
	// AllowOrigin is the Countersign origin for which the CloudEvents handshake is answered. If it is empty, the
	// handshake is not answered. It is rarely needed, because verification challenges are answered automatically.
	AllowOrigin string
	// Refused, if set, is called with every refused request and the reason.
	Refused func(r *http.Request, why error)
	// Now is the clock. The default is the system clock.
	Now func() time.Time
}

// Reasons for refusing a callback.
var (
	// ErrCallbackHeaders: webhook-id, webhook-timestamp or webhook-signature is missing, repeated or malformed.
	ErrCallbackHeaders = errors.New("missing or malformed webhook headers")
	// ErrCallbackTime: the timestamp is too far from now, because of a replay or a wrong clock.
	ErrCallbackTime = errors.New("webhook timestamp outside the tolerance")
	// ErrCallbackSignature: no signature matches any secret or key.
	ErrCallbackSignature = errors.New("no matching webhook signature")
	// ErrCallbackCaller: the signature is valid, but the event is for another caller.
	ErrCallbackCaller = errors.New("the event was sent to another caller")
	// ErrCallbackKeys: the public keys cannot be read now.
	ErrCallbackKeys = errors.New("public keys cannot be read")
)

// Verifier checks that Countersign sent a request, following Standard Webhooks.
type Verifier struct {
	secrets    [][]byte
	caller     string // "": any
	receivedAt string // "": message signatures are not looked at
	keys       []ed25519.PublicKey
	jwks       *jwks
	tolerance  time.Duration
	maxBody    int64
	seen       Seen
	origin     string
	refused    func(*http.Request, error)
	now        func() time.Time
}

// NewVerifier checks the configuration. Errors never contain a secret.
func NewVerifier(c CallbackConfig) (*Verifier, error) {
	v := &Verifier{
		tolerance: cmp.Or(max(c.Tolerance, 0), 5*time.Minute), maxBody: cmp.Or(max(c.MaxBody, 0), 512<<10),
		seen: c.Seen, caller: c.Caller, origin: c.AllowOrigin, refused: c.Refused, now: c.Now,
	}
	if v.now == nil {
		v.now = time.Now //nolint:forbidigo // the default clock
	}
	for i, s := range c.Secrets {
		key, err := parseSecret(s)
		if err != nil {
			return nil, fmt.Errorf("client: CallbackConfig.Secrets[%d] %w", i, err)
		}
		v.secrets = append(v.secrets, key)
	}
	for i, text := range c.PublicKeys {
		key, err := base64.StdEncoding.Strict().DecodeString(strings.TrimPrefix(text, "whpk_"))
		if err != nil || len(key) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("client: CallbackConfig.PublicKeys[%d] must be base64 of 32 bytes, usually with the prefix whpk_", i)
		}
		v.keys = append(v.keys, key)
	}
	if c.JWKS != "" {
		var err error
		if v.jwks, err = newJWKS(c.JWKS, c.HTTPClient); err != nil {
			return nil, err
		}
	}
	if len(v.secrets) == 0 && len(v.keys) == 0 && v.jwks == nil {
		return nil, errors.New("client: CallbackConfig needs Secrets, PublicKeys or JWKS")
	}
	shared := len(v.keys) > 0 || v.jwks != nil
	if c.ReceivedAt != "" {
		if !shared {
			return nil, errors.New("client: CallbackConfig.ReceivedAt needs PublicKeys or JWKS")
		}
		var err error
		v.receivedAt, err = receivedAt(c.ReceivedAt)
		return v, err
	}
	if shared && (c.Caller == "") != c.AnyCaller {
		return nil, errors.New("client: CallbackConfig needs Caller, or AnyCaller, with PublicKeys or JWKS: these keys sign for all callers")
	}
	return v, nil
}

func parseSecret(s Secret) ([]byte, error) {
	key, err := base64.StdEncoding.Strict().DecodeString(strings.TrimPrefix(string(s), "whsec_"))
	if err != nil || strings.ContainsAny(string(s), "\r\n") || len(key) < 24 || len(key) > 64 {
		return nil, errors.New("must be base64 of 24 to 64 bytes, usually with the prefix whsec_")
	}
	return key, nil
}

// Verify checks the signatures of a request with this header and body. Errors are ErrCallbackHeaders, ErrCallbackTime,
// ErrCallbackSignature, ErrCallbackCaller or ErrCallbackKeys. With ReceivedAt in the configuration a header is not enough:
// use VerifyRequest.
func (v *Verifier) Verify(ctx context.Context, header http.Header, body []byte) error {
	if v.receivedAt != "" {
		return ErrCallbackSignature
	}
	id, at, signatures, err := signed(header)
	if err != nil {
		return err
	}
	now := v.now()
	if now.Sub(at) > v.tolerance || at.Sub(now) > v.tolerance {
		return ErrCallbackTime
	}
	content := bytes.Join([][]byte{[]byte(id), []byte(strconv.FormatInt(at.Unix(), 10)), body}, []byte("."))
	if v.symmetric(content, signatures) {
		return nil
	}
	var proofs []proof
	for _, s := range of(signatures, "v1a,") {
		proofs = append(proofs, proof{content, s})
	}
	switch {
	case asymmetric(v.keys, proofs):
		return v.addressed(body)
	case v.jwks == nil || len(proofs) == 0:
		return ErrCallbackSignature
	}
	if err := v.jwks.verify(ctx, proofs, now); err != nil {
		return err
	}
	return v.addressed(body)
}

// addressed refuses what was sent to another caller.
func (v *Verifier) addressed(body []byte) error {
	var e struct {
		Data struct {
			Caller string `json:"caller"`
		} `json:"data"`
	}
	if v.caller == "" || json.Unmarshal(body, &e) == nil && e.Data.Caller == v.caller {
		return nil
	}
	return ErrCallbackCaller
}

// signed reads the headers. An id with a dot is refused: "a.1" signed at 2 and "a" signed at 1 with a body "2.…" have the
// same signed content.
func signed(header http.Header) (id string, at time.Time, signatures []string, err error) {
	const maxSignatures = 8 << 10
	ids, stamps, lists := header.Values("Webhook-Id"), header.Values("Webhook-Timestamp"), header.Values("Webhook-Signature")
	if len(ids) != 1 || len(stamps) != 1 || len(lists) != 1 || len(lists[0]) > maxSignatures {
		return "", time.Time{}, nil, ErrCallbackHeaders
	}
	seconds, err := strconv.ParseInt(stamps[0], 10, 64)
	if err != nil || strconv.FormatInt(seconds, 10) != stamps[0] || ids[0] == "" || len(ids[0]) > 256 || strings.Contains(ids[0], ".") {
		return "", time.Time{}, nil, ErrCallbackHeaders
	}
	if signatures = strings.Fields(lists[0]); len(signatures) == 0 {
		return "", time.Time{}, nil, ErrCallbackHeaders
	}
	return ids[0], time.Unix(seconds, 0), signatures, nil
}

// of returns the signatures of a version, decoded.
func of(signatures []string, version string) (out [][]byte) {
	for _, s := range signatures {
		text, found := strings.CutPrefix(s, version)
		if raw, err := base64.StdEncoding.Strict().DecodeString(text); found && err == nil && len(raw) > 0 {
			out = append(out, raw)
		}
	}
	return out
}

// symmetric compares every pair, so that its duration does not reveal which one matches.
func (v *Verifier) symmetric(content []byte, signatures []string) bool {
	found := false
	for _, secret := range v.secrets {
		mac := hmac.New(sha256.New, secret)
		mac.Write(content)
		want := mac.Sum(nil)
		for _, got := range of(signatures, "v1,") {
			if hmac.Equal(want, got) {
				found = true
			}
		}
	}
	return found
}

// maxTries bounds the work that a request without a fitting signature makes: keys times signatures.
const maxTries = 64

// proof is a signature and what it must be over.
type proof struct{ content, signature []byte }

func asymmetric(keys []ed25519.PublicKey, proofs []proof) bool {
	tries := 0
	for _, p := range proofs {
		for _, key := range keys {
			if tries++; tries > maxTries {
				return false
			}
			if ed25519.Verify(key, p.content, p.signature) {
				return true
			}
		}
	}
	return false
}
