package envelope

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"countersign/approvals"
)

// Data encrypts and decrypts one ticket's data with AES-256-GCM.
type Data struct{ aead cipher.AEAD }

// Under returns the Data for a ticket's key. It encrypts with a derived key, because the ticket's key is also used for
// the digests of the audit trail.
func Under(key approvals.Key) (Data, error) {
	if key.IsZero() {
		return Data{}, fmt.Errorf("%w: the ticket has no key", ErrSealed)
	}
	secret := key.Secret()
	h := hmac.New(sha256.New, secret[:])
	_, _ = h.Write([]byte("countersign-data/v1")) // a hash never fails
	block, err := aes.NewCipher(h.Sum(nil))
	if err != nil {
		return Data{}, fmt.Errorf("make the key of a ticket's data: %w", err)
	}
	a, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return Data{}, fmt.Errorf("make the key of a ticket's data: %w", err)
	}
	return Data{aead: a}, nil
}

// Seal encrypts plain for a location, as [Box.Seal] does.
func (d Data) Seal(plain []byte, place ...string) ([]byte, error) {
	return d.aead.Seal([]byte{dataFormat}, nil, plain, associated(place)), nil //nolint:gosec // this AEAD draws its own nonce
}

// Open decrypts what Seal returned for the same location. The error is ErrSealed.
func (d Data) Open(sealed []byte, place ...string) ([]byte, error) {
	if !OfData(sealed) {
		return nil, ErrSealed
	}
	plain, err := d.aead.Open(nil, nil, sealed[1:], associated(place))
	if err != nil {
		return nil, ErrSealed
	}
	return plain, nil
}

// OfData reports whether a ciphertext is encrypted with a ticket's key. All others are encrypted with the keyset.
func OfData(sealed []byte) bool { return len(sealed) > 0 && sealed[0] == dataFormat }
