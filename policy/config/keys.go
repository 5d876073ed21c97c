package config

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// Encryption configures the encryption of stored results and callbacks.
type Encryption struct {
	// Keyset holds the keys. It is zero if none is configured.
	Keyset Secret
}

const maxSigningKeys = 10

// Signing holds the keys that Countersign signs with in its own name.
type Signing struct {
	// Keys are whsk_ and the base64 of an ed25519 key, newest first.
	Keys []Secret
}

// Encryption decodes the section. The keyset's file is not watched for changes: no process may
// encrypt with a new key before every process has it, and only the operator knows when that is.
func (d *Decoder) Encryption(n ast.Node) {
	others := d.Files
	d.Object(n, "encryption", yamlfile.Fields{"keyset": d.SecretOrProgram(&d.Service.Encryption.Keyset, nil)}, "keyset")
	d.Files = others
}

// Signing decodes the signing section.
func (d *Decoder) Signing(n ast.Node) {
	d.Object(n, "signing", yamlfile.Fields{"keys": d.secrets("keys", &d.Service.Signing.Keys, maxSigningKeys, ed25519Key)}, "keys")
}

// ed25519Key accepts a private key in the form of Standard Webhooks: the seed of RFC 8032,
// or the seed and the public key.
func ed25519Key(value string) error {
	encoded, ok := strings.CutPrefix(value, "whsk_")
	key, err := base64.StdEncoding.Strict().DecodeString(encoded)
	good := ok && err == nil && !strings.ContainsAny(value, "\r\n")
	switch {
	case good && len(key) == ed25519.SeedSize:
		return nil
	case good && len(key) == ed25519.PrivateKeySize && slices.Equal(key, ed25519.NewKeyFromSeed(key[:ed25519.SeedSize])):
		return nil
	}
	return errors.New("is not whsk_ followed by the base64 of an ed25519 key of 32 or 64 bytes")
}
