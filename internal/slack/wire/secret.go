package wire

import (
	"fmt"
	"io"
	"log/slog"
)

// Secret is a bot token or a signing secret. However it is printed, logged or encoded, it
// shows as "***"; convert it to a string to use it.
type Secret string

// Masked is printed in place of a secret.
const Masked = "***"

// String returns "***".
func (Secret) String() string { return Masked }

// Format writes "***" whatever the verb; without it, a mistaken %d would print the secret.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, Masked) }

// LogValue returns "***", for slog.
func (Secret) LogValue() slog.Value { return slog.StringValue(Masked) }

// MarshalText returns "***", for JSON and other encoders.
func (Secret) MarshalText() ([]byte, error) { return []byte(Masked), nil }
