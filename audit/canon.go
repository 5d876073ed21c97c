package audit

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"countersign/approvals"
)

// Every canonical form starts with a schema name, so that bytes of one kind cannot be mistaken for another. The first
// schema is for old events without a signature.
const (
	unsignedSchema = "countersign-audit-event/v1"
	signedSchema   = "countersign-audit-event/v2"
)

// maxField bounds one field of a canonical form when it is read back.
const maxField = 16 << 20

// Hash is a SHA-256 digest of a canonical form, or the start of a chain.
type Hash [32]byte

// Canon returns the canonical bytes of an unsigned event, the format that predates signatures. [Seal] makes the bytes
// of a signed event.
//
// The encoding must never change. A field added to [approvals.Data] must be omitted when it is empty, or the schema
// needs a new number.
func Canon(e approvals.Event, prev Hash) ([]byte, error) {
	canon, _, err := encode(e, prev, "")
	return canon, err
}

// encode returns the canonical form of an event, and separately the JSON of its data.
func encode(e approvals.Event, prev Hash, keyID string) (canon, data []byte, err error) {
	data, err = marshal(e.Data)
	if err != nil {
		return nil, nil, fmt.Errorf("marshal the data of event %s/%d: %w", e.TicketID, e.Seq, err)
	}
	r := Record{
		Stream: e.TicketID, Seq: e.Seq, Prev: prev, Type: string(e.Type), At: e.At, Actor: e.Actor,
		State: string(e.State), KeyID: keyID, Data: data,
	}
	return r.Canon(), data, nil
}

// marshal encodes data so that decoding and encoding it again gives the same bytes. Only invalid UTF-8 needs care:
// encoding/json writes it as an escape, but writes the decoded replacement character as is.
func marshal(d approvals.Data) ([]byte, error) {
	b, err := json.Marshal(d)
	if err != nil || !bytes.Contains(b, []byte(`\ufffd`)) {
		return b, err
	}
	var decoded approvals.Data
	if err := json.Unmarshal(b, &decoded); err != nil {
		return nil, err
	}
	return json.Marshal(decoded)
}

// Parse decodes the canonical form of a ticket's event, and returns the event and the previous hash. It accepts exactly
// what Canon and Seal write.
func Parse(canon []byte) (approvals.Event, Hash, error) {
	e, r, err := parse(canon, false)
	return e, r.Prev, err
}

// parse implements Parse. ours means that this process wrote the bytes, so their encoding need not be checked.
func parse(canon []byte, ours bool) (approvals.Event, Record, error) {
	r, err := ParseRecord(canon)
	if err != nil {
		return approvals.Event{}, Record{}, err
	}
	e := approvals.Event{
		TicketID: r.Stream, Seq: r.Seq, Type: approvals.EventType(r.Type), At: r.At, Actor: r.Actor, State: approvals.State(r.State),
	}
	if err := json.Unmarshal(r.Data, &e.Data); err != nil {
		return approvals.Event{}, Record{}, fmt.Errorf("parse canonical event: %w", err)
	}
	if ours {
		return e, r, nil
	}
	// JSON has many encodings of one value, and the decoder ignores unknown fields. Accept only the canonical one.
	again, _, err := encode(e, r.Prev, r.KeyID)
	if err != nil {
		return approvals.Event{}, Record{}, fmt.Errorf("parse canonical event: %w", err)
	}
	if !bytes.Equal(again, canon) {
		return approvals.Event{}, Record{}, errors.New("parse canonical event: the data is not in canonical form")
	}
	return e, r, nil
}

type writer struct{ b []byte }

func (w *writer) bytes(p []byte) {
	w.b = binary.BigEndian.AppendUint64(w.b, uint64(len(p)))
	w.b = append(w.b, p...)
}

func (w *writer) text(s string) { w.bytes([]byte(s)) }

func (w *writer) number(n int64) {
	w.bytes(binary.BigEndian.AppendUint64(nil, uint64(n))) //nolint:gosec // two's complement, read back the same way
}

type reader struct {
	b   []byte
	err error
}

func (r *reader) bytes() []byte {
	if r.err != nil {
		return nil
	}
	if len(r.b) < 8 {
		r.err = errors.New("truncated")
		return nil
	}
	n := binary.BigEndian.Uint64(r.b)
	r.b = r.b[8:]
	if n > maxField || n > uint64(len(r.b)) {
		r.err = errors.New("a field is longer than the remaining data")
		return nil
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

func (r *reader) text() string { return string(r.bytes()) }

func (r *reader) number() int64 {
	b := r.bytes()
	if r.err == nil && len(b) != 8 {
		r.err = errors.New("a number is not 8 bytes long")
	}
	if r.err != nil {
		return 0
	}
	return int64(binary.BigEndian.Uint64(b)) //nolint:gosec // two's complement, as written
}

func (r *reader) hash(h *Hash) {
	b := r.bytes()
	if r.err == nil && len(b) != len(h) {
		r.err = errors.New("a hash is not 32 bytes long")
	}
	copy(h[:], b)
}
