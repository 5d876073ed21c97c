package encryption

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/internal/envelope"
)

// The names of the encrypted fields. Each ciphertext is bound to its field's name.
const (
	FieldKey       = "key"
	fieldCall      = "call"
	fieldResult    = "result"
	FieldRendering = "rendering"
)

// KeyOf is the SQL that selects the key of ticket t as a [KeptKey]. It is null if the ticket never had a key or was
// shredded.
const KeyOf = `(SELECT ARRAY[k.key, convert_to(t.caller, 'UTF8')] FROM ticket_keys k WHERE k.ticket_id = t.id)`

// KeptKey is a ticket's encrypted key, followed by the caller in the ticket's row.
type KeptKey = [][]byte

// SealOwner stores a seal that authenticates the owner of a row, in the transaction that makes the row valid. Write access
// to the table is then not enough to forge or reassign the row.
func SealOwner(ctx context.Context, tx pgx.Tx, box *envelope.Box, table, id string, binding []string) error {
	seal, err := box.Seal(nil, binding...)
	if err == nil {
		_, err = tx.Exec(ctx, `UPDATE `+table+` SET seal = $2 WHERE id = $1`, id, seal)
	}
	return err
}

// VerifyOwner reports whether SealOwner made seal for these values.
func VerifyOwner(box *envelope.Box, seal []byte, binding []string) bool {
	_, err := box.Open(seal, binding...)
	return err == nil
}

// A stored key ends with one byte for its kind.
const (
	keyIsLate = 1
	// keyIsOwned marks a key whose last eight bytes identify the ticket's caller.
	keyIsOwned = 2
)

// NewKey creates a ticket key: 192 random bits, and 64 bits derived from them and the caller. Write access to the
// tables is then not enough to give a ticket and its result to another caller.
func NewKey(caller string) approvals.Key {
	var secret [32]byte
	rand.Read(secret[:24])
	copy(secret[24:], callerTag(secret[:24], []byte(caller)))
	return approvals.NewKey(secret, false)
}

func callerTag(random, caller []byte) []byte {
	sum := sha256.Sum256(slices.Concat([]byte("countersign key/v1\x00"), random, caller))
	return sum[:8]
}

// Wrap encrypts a key from [NewKey] with the keyset.
func Wrap(box *envelope.Box, key approvals.Key, ticketID string) ([]byte, error) {
	secret := key.Secret()
	plain := append(secret[:], keyIsOwned)
	wrapped, err := box.Seal(plain, ticketID, FieldKey)
	if err != nil {
		return nil, fmt.Errorf("encrypt the key of ticket %s: %w", ticketID, err)
	}
	return wrapped, nil
}

// Unwrap decrypts a key from [Wrap] and checks its caller. It returns the zero key for nil.
func Unwrap(box *envelope.Box, stored KeptKey, ticketID string) (approvals.Key, error) {
	if stored == nil {
		return approvals.Key{}, nil
	}
	plain, err := box.Open(stored[0], ticketID, FieldKey)
	if err != nil || len(plain) != 33 {
		return approvals.Key{}, fmt.Errorf("decrypt the key of ticket %s: %w", ticketID, cmp.Or(err, envelope.ErrSealed))
	}
	if plain[32] == keyIsOwned && !bytes.Equal(plain[24:32], callerTag(plain[:24], stored[1])) {
		return approvals.Key{}, fmt.Errorf("the key of ticket %s is not for caller %q: %w", ticketID, stored[1], envelope.ErrSealed)
	}
	return approvals.NewKey([32]byte(plain[:32]), plain[32] == keyIsLate), nil
}

// ErrShredded means that the data of a ticket was destroyed on purpose.
var ErrShredded = &approvals.Error{Code: approvals.CodeShredded, Message: "the ticket's data was destroyed; its decisions and its outcome are still in the audit log"}

// Seal encrypts a field of a ticket's event with the ticket's key. For an older ticket without a key it uses the
// keyset.
func Seal(box *envelope.Box, plain []byte, key approvals.Key, ticketID, field string, seq int64) ([]byte, error) {
	binding := []string{ticketID, field, strconv.FormatInt(seq, 10)}
	var sealed []byte
	var err error
	if key.IsZero() {
		sealed, err = box.Seal(plain, binding...)
	} else if data, keyErr := envelope.Under(key); keyErr == nil {
		sealed, err = data.Seal(plain, binding...)
	} else {
		err = keyErr
	}
	if err != nil {
		return nil, fmt.Errorf("encrypt the %s of ticket %s: %w", field, ticketID, err)
	}
	return sealed, nil
}

// Open decrypts what [Seal] returned for the same field and event. It returns ErrShredded if the ticket's key was
// deleted.
func Open(box *envelope.Box, sealed []byte, stored KeptKey, ticketID, field string, seq int64) ([]byte, error) {
	key, err := Unwrap(box, stored, ticketID)
	if err != nil {
		return nil, err
	}
	return openUnwrapped(box, sealed, key, ticketID, field, seq)
}

func openUnwrapped(box *envelope.Box, sealed []byte, key approvals.Key, ticketID, field string, seq int64) (plain []byte, err error) {
	binding := []string{ticketID, field, strconv.FormatInt(seq, 10)}
	switch {
	case !envelope.OfData(sealed):
		plain, err = box.Open(sealed, binding...)
	case key.IsZero():
		return nil, ErrShredded
	default:
		plain, err = openWithKey(key, sealed, binding...)
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the %s of ticket %s: %w", field, ticketID, err)
	}
	return plain, nil
}

func openWithKey(key approvals.Key, sealed []byte, binding ...string) ([]byte, error) {
	data, err := envelope.Under(key)
	if err != nil {
		return nil, err
	}
	return data.Open(sealed, binding...)
}

// SealCall encrypts the headers and the body of a call, and its query if that has a redacted value.
func SealCall(box *envelope.Box, ticketID string, c approvals.Call) ([]byte, error) {
	head := bodyMeta{Headers: c.Headers, FormValues: c.FormValues}
	if c.RecordedQuery != "" {
		head.Query = c.Query
	}
	plain, err := pack(head, c.Body)
	if err != nil {
		return nil, err
	}
	return Seal(box, plain, c.Key, ticketID, fieldCall, 0)
}

// OpenCall sets the key, the headers and the body of c. If the ticket has no key, because it was shredded or is older
// than ticket keys, the headers and the body are left as they are. c.Query must be the recorded query, which
// OpenCall replaces if the real one is encrypted.
func OpenCall(box *envelope.Box, sealed []byte, stored KeptKey, ticketID string, c *approvals.Call) (err error) {
	c.Key, err = Unwrap(box, stored, ticketID)
	if err != nil || c.Key.IsZero() || sealed == nil {
		return err
	}
	plain, err := openUnwrapped(box, sealed, c.Key, ticketID, fieldCall, 0)
	if err != nil {
		return err
	}
	head, body, err := unpack(plain)
	c.Headers, c.Body, c.FormValues = head.Headers, body, head.FormValues
	if head.Query != "" {
		c.Query, c.RecordedQuery = head.Query, c.Query
	}
	return err
}

// SealResult encrypts the upstream's response.
func SealResult(box *envelope.Box, ticketID string, key approvals.Key, seq int64, r approvals.Result) ([]byte, error) {
	plain, err := pack(bodyMeta{Headers: r.Headers, Digest: r.Digest}, r.Body)
	if err != nil {
		return nil, err
	}
	return Seal(box, plain, key, ticketID, fieldResult, seq)
}

// OpenResult decrypts what [SealResult] returned into r.
func OpenResult(box *envelope.Box, sealed []byte, stored KeptKey, ticketID string, seq int64, r *approvals.Result) error {
	plain, err := Open(box, sealed, stored, ticketID, fieldResult, seq)
	if err != nil {
		return err
	}
	head, body, err := unpack(plain)
	r.Headers, r.Body, r.Digest = head.Headers, body, cmp.Or(head.Digest, r.Digest)
	return err
}

// bodyMeta is the data that is encrypted together with a body.
type bodyMeta struct {
	Headers []approvals.Header `json:"headers"`
	// Digest is the plain digest of a result, whose row has the keyed one. It is empty for older results, whose rows
	// have the plain one.
	Digest string `json:"digest,omitempty"`
	// Query is the query of a call, if its row lacks the redacted values.
	Query string `json:"query,omitempty"`
	// FormValues are those of a form's call.
	FormValues map[string]string `json:"form_values,omitempty"`
}

// pack returns the length of head's JSON, that JSON, and the unmodified body.
func pack(head bodyMeta, body []byte) ([]byte, error) {
	head.Headers = nonNilHeaders(head.Headers)
	text, err := json.Marshal(head)
	if err != nil {
		return nil, fmt.Errorf("encode the headers of an encrypted body: %w", err)
	}
	out := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(text)+len(body)), uint32(len(text))) //nolint:gosec // bounded by the domain and by egress
	return append(append(out, text...), body...), nil
}

// unpack reverses pack. It also reads older results, whose JSON is only a list of headers.
func unpack(plain []byte) (head bodyMeta, body []byte, err error) {
	if len(plain) < 4 {
		return head, nil, envelope.ErrSealed
	}
	n := uint64(binary.BigEndian.Uint32(plain))
	if n > uint64(len(plain)-4) { //nolint:gosec // the length is at least 4
		return head, nil, envelope.ErrSealed
	}
	text := plain[4 : 4+n]
	if bytes.HasPrefix(text, []byte("[")) {
		err = json.Unmarshal(text, &head.Headers)
	} else {
		err = json.Unmarshal(text, &head)
	}
	if err != nil {
		return head, nil, fmt.Errorf("decode the headers of an encrypted body: %w", err)
	}
	return head, plain[4+n:], nil
}

func nonNilHeaders(h []approvals.Header) []approvals.Header {
	if h == nil {
		return []approvals.Header{}
	}
	return h
}
