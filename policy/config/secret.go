package config

import (
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"strings"

	"countersign/policy/yamlfile"
)

// Secret is the value behind an env:NAME or file:PATH reference, or the name of a program that prints it. It prints as
// *** with every fmt verb, in JSON, in text encodings and in slog. The zero Secret is empty.
type Secret struct {
	// value is a pointer because fmt does not call methods on unexported fields. It would print a string there, but
	// prints only the address of a pointer.
	value *string
	ref   string
	// env has NAME=value pairs for the program. It is a pointer for the same reason, and so that Secret is comparable.
	env *[]string
}

// Reveal returns the value. It is "" for the zero Secret and for one that a program prints.
func (s Secret) Reveal() string {
	if s.value == nil {
		return ""
	}
	return *s.value
}

// Ref returns the reference as written, such as "env:BILLING_TOKEN". It is not secret.
func (s Secret) Ref() string { return s.ref }

// Exec returns the program and arguments of an exec: reference, split at spaces. For other references it returns false;
// use [Secret.Reveal]. Loading a configuration does not run the program.
func (s Secret) Exec() (argv []string, ok bool) {
	command, ok := strings.CutPrefix(s.ref, yamlfile.ExecPrefix)
	if !ok || s.value != nil {
		return nil, false
	}
	return strings.Fields(command), true
}

// ExecEnv returns the NAME=value pairs that the configuration passes to the program. The values may be secret.
func (s Secret) ExecEnv() []string {
	if s.env == nil {
		return nil
	}
	return slices.Clone(*s.env)
}

// IsZero reports whether the secret has neither a value nor a program.
func (s Secret) IsZero() bool {
	_, program := s.Exec()
	return !program && s.Reveal() == ""
}

// String returns ***.
func (s Secret) String() string { return yamlfile.Mask }

// GoString returns ***.
func (s Secret) GoString() string { return yamlfile.Mask }

// Format writes *** whatever the verb; without it %x or %d would reach the value.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, yamlfile.Mask) }

// MarshalJSON returns "***". A Secret cannot be unmarshaled.
func (s Secret) MarshalJSON() ([]byte, error) { return []byte(`"` + yamlfile.Mask + `"`), nil }

// MarshalText returns ***, which covers YAML and XML too.
func (s Secret) MarshalText() ([]byte, error) { return []byte(yamlfile.Mask), nil }

// LogValue returns ***.
func (s Secret) LogValue() slog.Value { return slog.StringValue(yamlfile.Mask) }

// NewSecret returns the secret that a reference resolved to.
func NewSecret(value, ref string) Secret { return Secret{value: &value, ref: ref} }

// SecretsIn appends the values of the secrets in v to out.
func SecretsIn(v reflect.Value, out []string) []string {
	switch v.Kind() { //nolint:exhaustive // other kinds contain no values
	case reflect.Pointer, reflect.Interface:
		return SecretsIn(v.Elem(), out)
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			out = SecretsIn(v.Index(i), out)
		}
	case reflect.Map:
		for entries := v.MapRange(); entries.Next(); {
			out = SecretsIn(entries.Value(), out)
		}
	case reflect.Struct:
		if s, ok := v.Interface().(Secret); ok {
			if s.Reveal() != "" && !s.literal() {
				out = append(out, s.Reveal())
			}
			return out
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				out = SecretsIn(v.Field(i), out)
			}
		}
	}
	return out
}

// SetRef replaces the reference of a secret that was resolved through a placeholder.
func SetRef(s *Secret, ref string) { s.ref = ref }
