package audit

import (
	"encoding/hex"
	"encoding/json"

	"countersign/approvals"
)

// TypeAcknowledged is the event by which an operator takes responsibility for an event that failed verification, so
// that the log can continue. The invalid event stays in the log unchanged.
const TypeAcknowledged = "audit.acknowledged"

// Acknowledged is the data of an event of TypeAcknowledged.
type Acknowledged struct {
	// Stream and Seq locate the event. Hash is the hash stored in its row, and Bytes is the hash of its bytes, both in
	// hex. The acknowledgement does not cover a different event at the same position.
	Stream string `json:"stream"`
	Seq    int64  `json:"seq"`
	Hash   string `json:"hash"`
	Bytes  string `json:"bytes"`
	// Found is why the log stopped at the event. Reason is the operator's explanation.
	Found  string `json:"found"`
	Reason string `json:"reason"`
	// By is the operator. It comes from the event's actor and is not part of the data.
	By approvals.Actor `json:"by,omitzero"`
}

// Acknowledgements holds signed acknowledgements by the position they refer to.
type Acknowledgements map[Position]Acknowledged

// Position is the place of an event in its stream.
type Position struct {
	Stream string
	Seq    int64
}

// Add parses an event and keeps it if it is an acknowledgement signed by one of the keys. A later acknowledgement of
// the same event replaces an earlier one.
func (a Acknowledgements) Add(keys Keyring, canon, signature []byte) bool {
	r, err := ParseRecord(canon)
	if err != nil || r.Stream != Stream || r.Type != TypeAcknowledged || keys.Verify(r.KeyID, canon, signature) != nil {
		return false
	}
	var ack Acknowledged
	if json.Unmarshal(r.Data, &ack) != nil || len(ack.Hash) != hex.EncodedLen(len(Hash{})) {
		return false
	}
	ack.By = r.Actor
	a[Position{ack.Stream, ack.Seq}] = ack
	return true
}

// Of returns the acknowledgement for the event whose row has this hash and these bytes.
func (a Acknowledgements) Of(stream string, seq int64, hash, canon []byte) (Acknowledged, bool) {
	ack, ok := a[Position{stream, seq}]
	if !ok || ack.Hash != hex.EncodeToString(hash) {
		return ack, false
	}
	bytes := Leaf(canon)
	return ack, ack.Bytes == hex.EncodeToString(bytes[:])
}

// BundleAcknowledged is an event of TypeAcknowledged. A verifier reads these before all other events.
type BundleAcknowledged struct {
	Canon     []byte `json:"canon"`
	Signature []byte `json:"signature"`
}

// acknowledgements reads the operators' acknowledgements of invalid events.
func (v *verification) acknowledgements() error {
	return each(v.b, acknowledgedPart, func(row BundleAcknowledged) error {
		if !v.known.Add(v.keys, row.Canon, row.Signature) {
			v.found(Finding{Class: ClassSignature, Stream: Stream, Detail: "an acknowledgement is not signed by a certified key"})
		}
		return nil
	}, v.unreadable)
}
