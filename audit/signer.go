package audit

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"

	"golang.org/x/mod/sumdb/note"
)

// ErrKey means that a text is not a valid key. The error never includes the text.
var ErrKey = errors.New("not an Ed25519 key in the format of countersign keys audit: PRIVATE+KEY+name+hash+key, or " +
	"name+hash+key for a public key")

// keyNames matches a valid key name. The name appears in checkpoints and in canonical forms.
var keyNames = regexp.MustCompile(`^[A-Za-z0-9._/-]{1,100}$`)

// ed25519Algorithm is the byte with which package note marks an Ed25519 key.
const ed25519Algorithm = 1

// NewKey generates an Ed25519 key in the format of golang.org/x/mod/sumdb/note. It returns the private key and the
// public key (C2SP's vkey). name identifies the owner, such as a host.
func NewKey(name string) (private, public string, err error) {
	if !keyNames.MatchString(name) {
		return "", "", fmt.Errorf("%q is not a valid key name: use at most 100 letters, digits and ._/-", name)
	}
	return note.GenerateKey(rand.Reader, name)
}

// Signer signs events. It is safe for concurrent use, and prints as *** with every format verb.
type Signer struct {
	key    ed25519.PrivateKey
	id     string
	public string
	note   note.Signer
}

// ParseSigner reads a private key. Errors are ErrKey.
func ParseSigner(private string) (*Signer, error) {
	private = strings.TrimSpace(private)
	s, err := note.NewSigner(private)
	if err != nil {
		return nil, ErrKey
	}
	// PRIVATE+KEY+name+hash+key, where the last is base64 and may hold a + of its own.
	parts := strings.SplitN(private, "+", 5)
	b, err := base64.StdEncoding.DecodeString(parts[len(parts)-1])
	if err != nil || len(b) != 1+ed25519.SeedSize || b[0] != ed25519Algorithm || !keyNames.MatchString(s.Name()) {
		return nil, ErrKey
	}
	key := ed25519.NewKeyFromSeed(b[1:])
	public, err := note.NewEd25519VerifierKey(s.Name(), key.Public().(ed25519.PublicKey)) //nolint:forcetypeassert // the key is Ed25519
	if err != nil {
		return nil, ErrKey
	}
	return &Signer{key: key, id: KeyID(s.Name(), s.KeyHash()), public: public, note: s}, nil
}

// Named returns the same key under another name, for a log that was continued.
func (s *Signer) Named(name string) (*Signer, error) {
	public, err := note.NewEd25519VerifierKey(name, s.key.Public().(ed25519.PublicKey)) //nolint:forcetypeassert // the key is Ed25519
	if err != nil {
		return nil, ErrKey
	}
	hash := strings.SplitN(public, "+", 3)[1]
	seed := base64.StdEncoding.EncodeToString(append([]byte{ed25519Algorithm}, s.key.Seed()...))
	return ParseSigner("PRIVATE+KEY+" + name + "+" + hash + "+" + seed)
}

// ID returns the key's name and the hash that package note derives from it.
func (s *Signer) ID() string { return s.id }

// Public is the public key, in text.
func (s *Signer) Public() string { return s.public }

// Name is the name in the key.
func (s *Signer) Name() string { return s.note.Name() }

// Key returns the raw private key, for other signature formats such as JWS.
func (s *Signer) Key() ed25519.PrivateKey { return s.key }

// Sign signs bytes that start with their own domain separator, such as a canonical form.
func (s *Signer) Sign(message []byte) []byte { return ed25519.Sign(s.key, message) }

// Note signs notes, such as checkpoints, with the key.
func (s *Signer) Note() note.Signer { return s.note }

// String returns ***.
func (s *Signer) String() string { return "***" }

// GoString returns ***.
func (s *Signer) GoString() string { return "***" }

// Format writes *** whatever the verb.
func (s *Signer) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "***") }

// MarshalJSON returns "***".
func (s *Signer) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }

// LogValue returns ***.
func (s *Signer) LogValue() slog.Value { return slog.StringValue("***") }

// KeyID formats the ID of a key.
func KeyID(name string, hash uint32) string { return fmt.Sprintf("%s+%08x", name, hash) }

// PublicKey is a key to check signatures with.
type PublicKey struct {
	// ID has the same format as [Signer.ID].
	ID string
	// Text is the encoded public key.
	Text string
	Key  ed25519.PublicKey
	note note.Verifier
	// former are the keys that this one has replaced; see [PublicKey.WithFormer].
	former []formerKey
}

// ParsePublicKey reads a public key. Errors are ErrKey.
func ParsePublicKey(text string) (PublicKey, error) {
	text = strings.TrimSpace(text)
	v, err := note.NewVerifier(text)
	if err != nil || !keyNames.MatchString(v.Name()) {
		return PublicKey{}, ErrKey
	}
	parts := strings.SplitN(text, "+", 3)
	b, err := base64.StdEncoding.DecodeString(parts[len(parts)-1])
	if err != nil || len(b) != 1+ed25519.PublicKeySize || b[0] != ed25519Algorithm {
		return PublicKey{}, ErrKey
	}
	return PublicKey{ID: KeyID(v.Name(), v.KeyHash()), Text: text, Key: b[1:], note: v}, nil
}

// Named is the same key under another name; see [Signer.Named].
func (k PublicKey) Named(name string) (PublicKey, error) {
	text, err := note.NewEd25519VerifierKey(name, k.Key)
	if err != nil {
		return PublicKey{}, ErrKey
	}
	return ParsePublicKey(text)
}

// Name is the name in the key.
func (k PublicKey) Name() string {
	if k.note == nil {
		return ""
	}
	return k.note.Name()
}

// Verify reports whether the signature is the key's, over exactly these bytes.
func (k PublicKey) Verify(message, signature []byte) bool {
	return len(k.Key) == ed25519.PublicKeySize && ed25519.Verify(k.Key, message, signature)
}

// Note checks notes, such as checkpoints, with the key.
func (k PublicKey) Note() note.Verifier { return k.note }
