package inbound

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"countersign/internal/slack/wire"
)

// MaxSkew is how far, either way, a request's timestamp may be from our clock.
const MaxSkew = 300 * time.Second

const (
	signatureHeader = "X-Slack-Signature"
	timestampHeader = "X-Slack-Request-Timestamp"
)

// ErrUnauthentic is wrapped by every error of [Verifier.Verify]. The error text names the failed check. Log it, but do
// not send it to the client.
var ErrUnauthentic = errors.New("not an authentic request from slack")

// Verifier checks Slack's request signatures. It is safe for concurrent use.
type Verifier struct {
	secrets *atomic.Pointer[[]wire.Secret]
	now     func() time.Time
}

// VerifierConfig configures a [Verifier].
type VerifierConfig struct {
	// SigningSecrets are one, or two while the secret is being rotated. Required.
	SigningSecrets []wire.Secret
	// Now is the wall clock. Required.
	Now func() time.Time
}

// NewVerifier validates cfg and returns a verifier. It refuses an empty secret, with which anyone could sign.
func NewVerifier(cfg VerifierConfig) (*Verifier, error) {
	if cfg.Now == nil {
		return nil, errors.New("a clock is required")
	}
	v := &Verifier{secrets: &atomic.Pointer[[]wire.Secret]{}, now: cfg.Now}
	if err := v.Rotate(cfg.SigningSecrets); err != nil {
		return nil, err
	}
	return v, nil
}

// Rotate replaces the signing secrets, one or two, from the next request on. On error, the old secrets stay in use.
func (v *Verifier) Rotate(secrets []wire.Secret) error {
	if n := len(secrets); n < 1 || n > 2 {
		return fmt.Errorf("signing secrets: want one or two, got %d", n)
	}
	for i, s := range secrets {
		if s == "" {
			return fmt.Errorf("signing secret %d is empty", i+1)
		}
	}
	secrets = slices.Clone(secrets)
	v.secrets.Store(&secrets)
	return nil
}

// Verify checks the signature over the raw bytes of a request's body, as Slack documents
// it (version v0, HMAC-SHA256), and its age. Both headers must be there exactly once. Any
// error is [ErrUnauthentic]. A valid request stays valid for [MaxSkew]: keep [ReplayKey].
func (v *Verifier) Verify(header http.Header, raw []byte) error {
	if err := v.VerifyHeader(header); err != nil {
		return err
	}
	signature, stamp := header.Get(signatureHeader), header.Get(timestampHeader)
	match := false
	for _, secret := range *v.secrets.Load() { // always try both, so that timing reveals nothing
		match = hmac.Equal([]byte(sign(secret, stamp, raw)), []byte(signature)) || match
	}
	if !match {
		return fmt.Errorf("%w: the signature does not match", ErrUnauthentic)
	}
	return nil
}

// VerifyHeader runs the checks that need no body, so that a caller can refuse a request before reading it. Passing them
// does not authenticate the request.
func (v *Verifier) VerifyHeader(header http.Header) error {
	stamp, err := stampOf(header)
	if err != nil {
		return err
	}
	at, err := parseStamp(stamp)
	if err != nil {
		return err
	}
	if skew := v.now().Sub(at); skew > MaxSkew || skew < -MaxSkew {
		return fmt.Errorf("%w: its timestamp is %s off", ErrUnauthentic, skew.Truncate(time.Second))
	}
	return nil
}

// ReplayKey identifies one signed request: the SHA-256, in hex, of its signature and
// timestamp. Slack sends each only once; remember it for at least twice [MaxSkew].
func ReplayKey(header http.Header) string {
	sum := sha256.Sum256([]byte(header.Get(signatureHeader) + header.Get(timestampHeader)))
	return hex.EncodeToString(sum[:])
}

// stampOf returns a request's timestamp. It requires exactly one timestamp and one signature.
func stampOf(header http.Header) (string, error) {
	signatures, stamps := header.Values(signatureHeader), header.Values(timestampHeader)
	if len(signatures) != 1 || len(stamps) != 1 {
		return "", fmt.Errorf("%w: %d signatures and %d timestamps", ErrUnauthentic, len(signatures), len(stamps))
	}
	return stamps[0], nil
}

// parseStamp accepts only plain digits, and only a value small enough that arithmetic on it cannot overflow.
func parseStamp(stamp string) (time.Time, error) {
	seconds, err := strconv.ParseUint(stamp, 10, 40)
	if err != nil {
		return time.Time{}, fmt.Errorf("%w: its timestamp is not a number of seconds", ErrUnauthentic)
	}
	return time.Unix(int64(seconds), 0), nil
}

func sign(secret wire.Secret, stamp string, raw []byte) string {
	mac := hmac.New(sha256.New, []byte(secret))
	_, _ = mac.Write([]byte("v0:" + stamp + ":")) // a hash never fails
	_, _ = mac.Write(raw)
	return "v0=" + hex.EncodeToString(mac.Sum(nil))
}

// Format keeps fmt from showing the signing secrets.
func (Verifier) Format(f fmt.State, _ rune) {
	_, _ = io.WriteString(f, "slack.Verifier("+wire.Masked+")")
}
