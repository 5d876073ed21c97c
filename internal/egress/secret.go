package egress

import (
	"crypto/subtle"
	"fmt"
	"io"
	"log/slog"
)

// hidden is how a Secret prints.
const hidden = "***"

// Secret is a credential or a signing key. It prints as *** with every fmt verb, in JSON, in text encodings and in
// slog, so a struct that holds one is safe to log. The zero Secret is empty.
type Secret struct {
	// value is a pointer because fmt does not call methods on unexported fields. It would print a string there, but
	// prints only the address of a pointer.
	value *string
}

// NewSecret wraps a credential value as it is; signing secrets come from [ParseSecret].
func NewSecret(value string) Secret { return Secret{value: &value} }

// Empty reports whether the secret has no value.
func (s Secret) Empty() bool { return s.reveal() == "" }

// Equal compares two secrets in a time that depends only on their lengths.
func (s Secret) Equal(other Secret) bool {
	return subtle.ConstantTimeCompare([]byte(s.reveal()), []byte(other.reveal())) == 1
}

// String returns ***.
func (s Secret) String() string { return hidden }

// GoString returns ***.
func (s Secret) GoString() string { return hidden }

// Format writes *** whatever the verb; without it %x or %d would reach the value.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, hidden) }

// MarshalJSON returns "***". A Secret cannot be unmarshaled.
func (s Secret) MarshalJSON() ([]byte, error) { return []byte(`"` + hidden + `"`), nil }

// MarshalText returns ***, which covers YAML and XML too.
func (s Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// LogValue returns ***.
func (s Secret) LogValue() slog.Value { return slog.StringValue(hidden) }

func (s Secret) reveal() string {
	if s.value == nil {
		return ""
	}
	return *s.value
}
