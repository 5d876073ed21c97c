// Package envelope encrypts stored user data: calls, results, the callbacks that carry them, and
// what people were shown. Each ticket has its own key. The database stores that key only encrypted
// by [Box.Seal], with a Tink keyset that is kept outside the database. Destroying a ticket's key
// destroys that ticket's data and no other.
//
// Every ciphertext is bound to its location (ticket, field, number). If it is moved to another row
// or column it cannot be decrypted, so it cannot replace the original value.
package envelope

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tink-crypto/tink-go/v2/aead"
	"github.com/tink-crypto/tink-go/v2/insecurecleartextkeyset"
	"github.com/tink-crypto/tink-go/v2/keyset"
	"github.com/tink-crypto/tink-go/v2/tink"
)

// domain separates our ciphertexts from other uses of the same keys.
const domain = "countersign/v1"

// The first byte of a ciphertext says whether Tink's keyset or a ticket's key encrypted it.
const (
	keysetFormat = 0x01
	dataFormat   = 0x02
)

// maxKeyset bounds a keyset, in bytes. One of ten keys has about 2 KiB.
const maxKeyset = 64 << 10

var (
	// ErrKeyset means that a text is not a usable keyset. The error never quotes the text.
	ErrKeyset = errors.New("not a Tink keyset in JSON with an enabled primary AEAD key; make one with: countersign keys encryption")
	// ErrSealed means that a ciphertext cannot be decrypted: it was changed or moved, or its key is not in the keyset.
	ErrSealed = errors.New("encrypted data cannot be decrypted: it was changed or moved, or its key is missing from the keyset")
	// ErrOtherKey is the ErrSealed of a ciphertext that names a key which the keyset lacks, as during a rotation.
	ErrOtherKey = fmt.Errorf("%w", ErrSealed)
)

// Box encrypts and decrypts with a keyset. It is safe for concurrent use, and prints as *** with every verb.
type Box struct{ keys atomic.Pointer[keys] }

// keys is a parsed keyset. primary is the prefix of every new ciphertext.
type keys struct {
	aead    tink.AEAD
	primary [5]byte
	ids     []uint32 // sorted
}

// New reads an unencrypted keyset in Tink's JSON format. Its primary key encrypts, and each enabled key decrypts. The
// error is ErrKeyset.
func New(text string) (*Box, error) {
	handle, err := read(text)
	if err != nil {
		return nil, err
	}
	a, err := aead.New(handle)
	if err != nil {
		return nil, ErrKeyset
	}
	primary, err := handle.Primary()
	if err != nil {
		return nil, ErrKeyset
	}
	k := &keys{aead: a, primary: [5]byte{keysetFormat}}
	binary.BigEndian.PutUint32(k.primary[1:], primary.KeyID())
	for _, key := range handle.KeysetInfo().GetKeyInfo() {
		k.ids = append(k.ids, key.GetKeyId())
	}
	slices.Sort(k.ids)
	b := &Box{}
	b.keys.Store(k)
	return b, nil
}

// Replace atomically replaces the box's keys with those of another box. It reports whether they differ.
func (b *Box) Replace(with *Box) (changed bool) {
	next := with.keys.Load()
	before := b.keys.Swap(next)
	return before.primary != next.primary || !slices.Equal(before.ids, next.ids)
}

// Primary returns the prefix of new ciphertexts. A ciphertext of an older key has another prefix.
func (b *Box) Primary() []byte {
	primary := b.keys.Load().primary
	return primary[:]
}

// NewKeyset makes a keyset with one key, AES-256-GCM.
func NewKeyset() (string, error) {
	handle, err := keyset.NewHandle(aead.AES256GCMKeyTemplate())
	if err != nil {
		return "", fmt.Errorf("make a keyset: %w", err)
	}
	return write(handle)
}

// Rotate returns the keyset with a new primary key. The older keys still decrypt their data. The error is ErrKeyset, or
// a failure of the random source.
func Rotate(text string) (string, error) {
	handle, err := read(text)
	if err != nil {
		return "", err
	}
	manager := keyset.NewManagerFromHandle(handle)
	id, err := manager.Add(aead.AES256GCMKeyTemplate())
	if err != nil {
		return "", fmt.Errorf("add a key: %w", err)
	}
	if err := manager.SetPrimary(id); err != nil {
		return "", fmt.Errorf("set the primary key: %w", err)
	}
	if handle, err = manager.Handle(); err != nil {
		return "", fmt.Errorf("rotate the keyset: %w", err)
	}
	return write(handle)
}

// Seal encrypts plain for a location, such as a ticket's id, a field's name and a number.
func (b *Box) Seal(plain []byte, place ...string) ([]byte, error) {
	sealed, err := b.keys.Load().aead.Encrypt(plain, associated(place))
	if err != nil {
		return nil, fmt.Errorf("encrypt: %w", err)
	}
	return sealed, nil
}

// Open decrypts what Seal returned for the same location. The error is ErrSealed.
func (b *Box) Open(sealed []byte, place ...string) ([]byte, error) {
	k := b.keys.Load()
	plain, err := k.aead.Decrypt(sealed, associated(place))
	switch {
	case err == nil:
		return plain, nil
	case len(sealed) > len(k.primary) && sealed[0] == keysetFormat && !slices.Contains(k.ids, binary.BigEndian.Uint32(sealed[1:])):
		return nil, ErrOtherKey
	}
	return nil, ErrSealed
}

// String returns ***.
func (b *Box) String() string { return "***" }

// GoString returns ***.
func (b *Box) GoString() string { return "***" }

// Format writes *** whatever the verb.
func (b *Box) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "***") }

// MarshalJSON returns "***".
func (b *Box) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }

// LogValue returns ***.
func (b *Box) LogValue() slog.Value { return slog.StringValue("***") }

// associated encodes a location without ambiguity: each part has its length as a prefix.
func associated(place []string) []byte {
	out := []byte(domain)
	for _, part := range place {
		out = binary.BigEndian.AppendUint64(out, uint64(len(part)))
		out = append(out, part...)
	}
	return out
}

func read(text string) (*keyset.Handle, error) {
	if len(text) > maxKeyset {
		return nil, ErrKeyset
	}
	handle, err := insecurecleartextkeyset.Read(keyset.NewJSONReader(strings.NewReader(text)))
	if err != nil {
		return nil, ErrKeyset // Tink's error may quote what it was given
	}
	return handle, nil
}

func write(handle *keyset.Handle) (string, error) {
	var out bytes.Buffer
	if err := insecurecleartextkeyset.Write(handle, keyset.NewJSONWriter(&out)); err != nil {
		return "", fmt.Errorf("write the keyset: %w", err)
	}
	return out.String(), nil
}
