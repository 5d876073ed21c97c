package db

import (
	"bytes"
	"crypto/ed25519"
	"sync"

	"countersign/audit"
)

// ownEvents is how many events a process knows again that it has signed: a minute's worth
// and more at full speed, in about 15 MB.
const ownEvents = 1 << 16

// Own remembers the events that this process has signed last, by the hash of their bytes. What is
// among them needs no check of its signature: these very bytes were signed here.
type Own struct {
	mu   sync.Mutex
	made map[audit.Hash]own
	ring []audit.Hash
	size int
	next int
}

// own is what an event follows, and how it was signed.
type own struct {
	prev      audit.Hash
	signature [ed25519.SignatureSize]byte
}

// newOwn remembers size events, and grows with them: the collector would leave four times the room for all of them to garbage.
func newOwn(size int) *Own {
	return &Own{made: make(map[audit.Hash]own), size: size}
}

func (o *Own) add(hash, prev audit.Hash, signature []byte) {
	if o == nil || o.size == 0 { // a command writes an event or two, and ends
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == len(o.ring) {
		o.ring = append(o.ring, audit.Hash{})
	}
	delete(o.made, o.ring[o.next])
	o.ring[o.next], o.made[hash] = hash, own{prev, [ed25519.SignatureSize]byte(signature)}
	o.next = (o.next + 1) % o.size
}

// signed reports whether bytes with this hash were signed here, and what they follow.
func (o *Own) signed(hash audit.Hash) (prev audit.Hash, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	e, ok := o.made[hash]
	return e.prev, ok
}

// entry reports whether an entry has the signature that was made for its bytes here.
func (o *Own) entry(e audit.Entry) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	made, ok := o.made[e.Hash]
	return ok && bytes.Equal(made.signature[:], e.Signature)
}
