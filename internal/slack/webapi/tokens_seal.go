package webapi

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"countersign/internal/slack/wire"
)

// pair is an access token and its refresh token. Seed identifies the configured refresh token that they descend from.
type pair struct {
	Access, Refresh wire.Secret
	Seed            string
}

// wirePair is the encoded form of a pair. A Secret would encode as "***".
type wirePair struct {
	Access  string `json:"access"`
	Refresh string `json:"refresh"`
	Seed    string `json:"seed"`
}

// seedOf identifies a configured refresh token without revealing it.
func seedOf(token wire.Secret) string {
	sum := sha256.Sum256([]byte("seed:" + string(token)))
	return hex.EncodeToString(sum[:8])
}

// sealer encrypts pairs with AES-256-GCM. The key is derived from the client secret (HKDF, RFC 5869), and the
// ciphertext is bound to the app.
type sealer struct {
	aead cipher.AEAD
	app  string
}

func newSealer(secret wire.Secret, app string) (sealer, error) {
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, "countersign slack tokens of "+app, 32)
	if err != nil {
		return sealer{}, fmt.Errorf("derive a key: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return sealer{}, fmt.Errorf("make a cipher: %w", err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return sealer{}, fmt.Errorf("make a cipher: %w", err)
	}
	return sealer{aead: aead, app: app}, nil
}

func (s sealer) seal(p pair) ([]byte, error) {
	plain, err := json.Marshal(wirePair{string(p.Access), string(p.Refresh), p.Seed})
	if err != nil {
		return nil, fmt.Errorf("encode tokens: %w", err)
	}
	nonce := make([]byte, s.aead.NonceSize(), s.aead.NonceSize()+len(plain)+s.aead.Overhead())
	rand.Read(nonce)
	return s.aead.Seal(nonce, nonce, plain, []byte(s.app)), nil
}

func (s sealer) open(sealed []byte) (pair, error) {
	n := s.aead.NonceSize()
	if len(sealed) < n {
		return pair{}, errors.New("the stored tokens are truncated")
	}
	plain, err := s.aead.Open(nil, sealed[:n], sealed[n:], []byte(s.app))
	if err != nil {
		return pair{}, errors.New("the tokens cannot be unsealed")
	}
	var w wirePair
	if err := json.Unmarshal(plain, &w); err != nil {
		return pair{}, errors.New("the tokens cannot be read")
	}
	return pair{wire.Secret(w.Access), wire.Secret(w.Refresh), w.Seed}, nil
}

// withoutAuthorization removes the Authorization header from calls.
type withoutAuthorization struct{ doer Doer }

// Do implements [Doer].
func (b withoutAuthorization) Do(req *http.Request) (*http.Response, error) {
	req.Header.Del("Authorization")
	return b.doer.Do(req)
}

// The errors of [StoredToken].
var (
	ErrNoStoredToken     = errors.New("no stored token descends from the refresh token")
	ErrOtherClientSecret = errors.New("the stored tokens were encrypted with another client secret")
)

// StoredToken returns the access token that [Tokens] with this configuration would load from a sealed pair. It needs
// only the app's id and secrets, and uses up no refresh token.
func StoredToken(c TokensConfig, sealed []byte) (wire.Secret, error) {
	if sealed == nil {
		return "", ErrNoStoredToken
	}
	s, err := newSealer(c.ClientSecret, c.AppID)
	if err != nil {
		return "", err
	}
	p, err := s.open(sealed)
	if err != nil {
		return "", ErrOtherClientSecret
	}
	if p.Seed != seedOf(c.RefreshToken) {
		return "", ErrNoStoredToken
	}
	return p.Access, nil
}
