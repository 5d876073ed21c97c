package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"countersign/approvals"
)

// TicketPrefix starts the ID of every ticket stream, and of no other stream.
const TicketPrefix = "tkt_"

// Record holds the fields of an event's canonical form. The event belongs to a ticket, with [approvals.Data] as its
// data, or to a service stream such as config or endpoint/end_….
type Record struct {
	// Stream is the ticket's id, or the name of the service's stream.
	Stream string
	// Seq counts from 1 in each stream, without a gap.
	Seq int64
	// Prev is the hash of the event before it, or [Genesis].
	Prev  Hash
	Type  string
	At    time.Time // the database's clock, in microseconds, UTC
	Actor approvals.Actor
	// State is the ticket's state after the event. It is empty for service streams.
	State string
	// KeyID names the signing key. It is empty for events that predate signatures.
	KeyID string
	// Data is JSON in canonical form.
	Data []byte
}

// Canon returns the bytes that are hashed, signed and stored: the fields in fixed order, each
// preceded by its length in 8 bytes, big endian.
func (r Record) Canon() []byte {
	w := &writer{b: make([]byte, 0, 512+len(r.Data))}
	if r.KeyID == "" {
		w.text(unsignedSchema)
	} else {
		w.text(signedSchema)
		w.text(r.KeyID)
	}
	w.text(r.Stream)
	w.number(r.Seq)
	w.bytes(r.Prev[:])
	w.text(r.Type)
	w.number(r.At.UnixMicro())
	w.text(string(r.Actor.Kind))
	w.text(r.Actor.Name)
	w.text(r.Actor.Via)
	w.text(r.Actor.Ref)
	w.text(r.State)
	w.bytes(r.Data)
	return w.b
}

// ParseRecord decodes a canonical form without checking its Data. [Parse] checks a ticket's data, and
// [Record.CheckData] that of a service event. The record shares canon's memory.
func ParseRecord(canon []byte) (Record, error) {
	rd := &reader{b: canon}
	var r Record
	switch got := rd.text(); {
	case rd.err != nil || got == unsignedSchema:
	case got == signedSchema:
		r.KeyID = rd.text()
		if r.KeyID == "" && rd.err == nil {
			rd.err = errors.New("a signed event names no key")
		}
	default:
		return Record{}, fmt.Errorf("unknown audit schema %q", got)
	}
	r.Stream = rd.text()
	r.Seq = rd.number()
	rd.hash(&r.Prev)
	r.Type = rd.text()
	r.At = time.UnixMicro(rd.number()).UTC()
	r.Actor.Kind = approvals.ActorKind(rd.text())
	r.Actor.Name = rd.text()
	r.Actor.Via = rd.text()
	r.Actor.Ref = rd.text()
	r.State = rd.text()
	r.Data = rd.bytes()
	if rd.err == nil && len(rd.b) != 0 {
		rd.err = errors.New("bytes after the last field")
	}
	if rd.err != nil {
		return Record{}, fmt.Errorf("parse canonical event: %w", rd.err)
	}
	return r, nil
}

// OfTicket reports whether the record belongs to a ticket's stream.
func (r Record) OfTicket() bool { return strings.HasPrefix(r.Stream, TicketPrefix) }

// CheckData checks that a service event's data is encoded exactly as [CanonicalJSON] encodes it.
func (r Record) CheckData() error {
	again, err := CanonicalJSON(json.RawMessage(r.Data))
	if err != nil {
		return fmt.Errorf("parse canonical event: %w", err)
	}
	if !bytes.Equal(again, r.Data) {
		return errors.New("parse canonical event: the data is not in canonical form")
	}
	return nil
}

// CanonicalJSON encodes a value deterministically: sorted unique keys, no white space, and numbers as written. nil
// becomes an empty object.
func CanonicalJSON(v any) ([]byte, error) {
	if v == nil {
		return []byte("{}"), nil
	}
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("write as JSON: %w", err)
	}
	// Two rounds, because encoding/json writes invalid UTF-8 as an escape, but the decoded replacement character as is.
	for range 2 {
		decoded, err := decode(b)
		if err != nil {
			return nil, fmt.Errorf("write as JSON: %w", err)
		}
		if b, err = json.Marshal(decoded); err != nil {
			return nil, fmt.Errorf("write as JSON: %w", err)
		}
	}
	return b, nil
}

// Sealed is a record with the bytes that prove it.
type Sealed struct {
	Record
	Bytes     []byte // the canonical form
	Hash      Hash
	Signature []byte // nil for events that predate signatures
}

// SealRecord signs a record with s. data is any value that can be encoded as JSON.
func SealRecord(r Record, data any, s *Signer) (Sealed, error) {
	var err error
	r.Data, err = CanonicalJSON(data)
	if err != nil {
		return Sealed{}, fmt.Errorf("seal event %s/%d: %w", r.Stream, r.Seq, err)
	}
	if len(r.Data) > maxField { // it could not be parsed again, which would stop the log
		return Sealed{}, fmt.Errorf("seal event %s/%d: %d bytes of data are too long", r.Stream, r.Seq, len(r.Data))
	}
	r.KeyID, r.At = s.ID(), r.At.UTC().Truncate(time.Microsecond)
	canon := r.Canon()
	return Sealed{Record: r, Bytes: canon, Hash: Leaf(canon), Signature: s.Sign(canon)}, nil
}
