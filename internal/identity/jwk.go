package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"countersign/internal/text/boundedjson"
)

const (
	// maxKeys bounds how many keys of a provider are kept.
	maxKeys    = 50
	minRSABits = 2048
	maxRSABits = 8192
)

// go-jose refuses keys over 4,096 bits by default. Earlier releases accepted them.
func init() { jose.MaxRSAModulusBits = maxRSABits }

// publicKey is a provider's key, with the only algorithm that it is accepted for.
type publicKey struct {
	kid, alg string
	key      crypto.PublicKey
}

func (k publicKey) set() oidc.KeySet {
	return &oidc.StaticKeySet{PublicKeys: []crypto.PublicKey{k.key}}
}

// parseKeys returns the usable signing keys of a JWK set. It skips the others, as RFC 7517 section 5 requires. It returns
// false if raw is not a key set.
func parseKeys(raw []byte) ([]publicKey, bool) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if boundedjson.Unmarshal(raw, &set) != nil || set.Keys == nil {
		return nil, false
	}
	var out []publicKey
	for _, one := range set.Keys {
		if key, ok := parseKey(one); ok && len(out) < maxKeys {
			out = append(out, key)
		}
	}
	return out, true
}

func parseKey(raw []byte) (publicKey, bool) {
	var fields claims
	if json.Unmarshal(raw, &fields) != nil || !verifies(fields) {
		return publicKey{}, false
	}
	// go-jose would refuse a good key for a malformed certificate, which is not used here.
	maps.DeleteFunc(fields, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "x5") })
	var k jose.JSONWebKey
	if bare, err := json.Marshal(fields); err != nil || k.UnmarshalJSON(bare) != nil {
		return publicKey{}, false
	}
	alg := algorithmOf(k.Key, fields)
	return publicKey{kid: k.KeyID, alg: alg, key: k.Key}, alg != "" && (k.Algorithm == "" || k.Algorithm == alg)
}

// verifies reports whether a key is meant for checking signatures. A key whose private half is published proves nothing.
func verifies(key claims) bool {
	var operations []string
	if key["key_ops"] != nil && json.Unmarshal(key["key_ops"], &operations) != nil {
		return false
	}
	use := key.text("use")
	return (use == "" || use == "sig") && (operations == nil || slices.Contains(operations, "verify")) && key.text("d") == ""
}

// algorithmOf returns the algorithm that a key is accepted for, or "" if the key is weak or malformed. go-jose does not
// check the sizes.
func algorithmOf(key any, fields claims) string {
	size := func(name string) int { return base64.RawURLEncoding.DecodedLen(len(fields.text(name))) }
	switch k := key.(type) {
	case *rsa.PublicKey:
		if bits := k.N.BitLen(); bits >= minRSABits && bits <= maxRSABits && k.N.Bit(0) == 1 && size("e") <= 8 && k.E >= 3 && k.E < 1<<31 && k.E%2 == 1 {
			return "RS256"
		}
	case *ecdsa.PublicKey:
		if k.Curve == elliptic.P256() {
			return "ES256"
		}
	case ed25519.PublicKey:
		if size("x") == ed25519.PublicKeySize {
			return "EdDSA"
		}
	}
	return ""
}
