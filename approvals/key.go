package approvals

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
)

// Key is one ticket's secret. The ticket's data is encrypted with a key derived from it, and the audit trail's digests
// of that data are keyed with it. Once it is destroyed, the data can be neither read nor guessed from a digest. Tickets
// that predate keys have the zero Key.
//
// It prints as *** with every format verb.
type Key struct {
	secret [32]byte
	// late means that the ticket was submitted without a key, so its digests are not keyed.
	late bool
}

// NewKey makes a Key from 32 random bytes. late marks a key that is added to a ticket submitted without one.
func NewKey(secret [32]byte, late bool) Key { return Key{secret: secret, late: late} }

// IsZero reports whether the key is unset.
func (k Key) IsZero() bool { return k == Key{} }

// Equal compares two keys in constant time.
func (k Key) Equal(other Key) bool {
	return k.late == other.late && subtle.ConstantTimeCompare(k.secret[:], other.secret[:]) == 1
}

// Secret returns the key's bytes, for encryption.
func (k Key) Secret() [32]byte { return k.secret }

// Commit returns the hex digest of data for the audit trail: HMAC-SHA256 under the key, or SHA-256 for the zero Key.
// kind separates the digests of different things.
func (k Key) Commit(kind string, data []byte) string {
	h := k.hash()
	if k.keyed() {
		writeField(h, kind)
	}
	_, _ = h.Write(data) // a hash never fails
	return hex.EncodeToString(h.Sum(nil))
}

func (k Key) keyed() bool { return !k.late && !k.IsZero() }

// hash returns the hash for the ticket's digests.
func (k Key) hash() hash.Hash {
	if k.keyed() {
		return hmac.New(sha256.New, k.secret[:])
	}
	return sha256.New()
}

// Digest kinds for [Key.Commit].
const (
	commitBody   = "countersign-body/v1"
	commitResult = "countersign-result/v1"
	// CommitRendering is for what people were shown.
	CommitRendering = "countersign-rendering/v1"
	// CommitRequest is for the request that came with an Idempotency-Key.
	CommitRequest = "countersign-request-of-key/v1"
	// CommitButton is for the ticket data that a Slack button is bound to.
	CommitButton = "countersign-button/v1"
	// CommitChange is for a call that a person changed in the console.
	CommitChange = "countersign-change/v1"
)

// String returns ***.
func (k Key) String() string { return "***" }

// GoString returns ***.
func (k Key) GoString() string { return "***" }

// Format writes *** whatever the verb.
func (k Key) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "***") }

// MarshalJSON returns "***".
func (k Key) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }
