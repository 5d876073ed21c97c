package auditlog

import (
	"bytes"
	"crypto/ed25519"

	"countersign/audit"
	"countersign/internal/lru"
)

// OwnEvents is the size of the signature cache: more than a minute of events at full speed.
const OwnEvents = 1 << 16

// Own is the signature cache. It holds the events that this process signed last, by their hash. The signature of such
// an event needs no verification.
type Own struct {
	events lru.Cache[audit.Hash, signedEvent]
}

type signedEvent struct {
	prev      audit.Hash
	signature [ed25519.SignatureSize]byte
}

// NewOwn returns a cache for size events. A cache of size 0 stays empty.
func NewOwn(size int) *Own {
	if size <= 0 {
		return &Own{}
	}
	return &Own{lru.New[audit.Hash, signedEvent](size)}
}

// RememberSignature adds an event that this process signed to the cache.
func RememberSignature(o *Own, hash, prev audit.Hash, signature []byte) {
	if o != nil && o.events != nil {
		o.events.Add(hash, signedEvent{prev, [ed25519.SignatureSize]byte(signature)})
	}
}

func (o *Own) find(hash audit.Hash) (signedEvent, bool) {
	if o.events == nil {
		return signedEvent{}, false
	}
	return o.events.Peek(hash)
}

// signed reports whether this process signed the event with this hash, and returns its predecessor.
func (o *Own) signed(hash audit.Hash) (prev audit.Hash, ok bool) {
	e, ok := o.find(hash)
	return e.prev, ok
}

// HasSignature reports whether an entry has the signature that this process made for it.
func HasSignature(o *Own, e audit.Entry) bool {
	cached, ok := o.find(e.Hash)
	return ok && bytes.Equal(cached.signature[:], e.Signature)
}
