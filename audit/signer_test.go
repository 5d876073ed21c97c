package audit_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/sumdb/note"

	"countersign/audit"
)

func TestASignerNeverPrintsItsKey(t *testing.T) {
	t.Parallel()
	for _, text := range []string{gate.String(), gate.GoString(), gate.LogValue().String(), fmt.Sprintf("%+v", gate), fmt.Sprintf("%x", gate)} {
		require.Equal(t, "***", text)
	}
	require.Equal(t, `"***"`, string(must(json.Marshal(gate))))
}

func TestKeyMayHaveSurroundingSpaceAndPlusSigns(t *testing.T) {
	t.Parallel()
	seed := bytes.Repeat([]byte{0xef, 0xbe, 0xfb}, 11)[:32] // all plus signs in base64
	plus := false
	for last := range byte(8) {
		seed[31] = last
		private, text, err := note.GenerateKey(bytes.NewReader(seed), "gate/1")
		require.NoError(t, err)
		s, key := must(audit.ParseSigner(" "+private+"\n")), must(audit.ParsePublicKey(" "+text+"\n"))
		require.Equal(t, seed, s.Key().Seed())
		require.Equal(t, []string{text, text, s.ID()}, []string{s.Public(), key.Text, key.ID})
		require.True(t, key.Note().Verify([]byte("x"), s.Sign([]byte("x"))))
		plus = plus || strings.Count(text, "+") > 2
	}
	require.True(t, plus, "one of the public keys has one too")
}

func TestKeyNameMustBeValidInACheckpoint(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "a b", "a:b", strings.Repeat("a", 101)} {
		_, _, err := audit.NewKey(name)
		require.ErrorContains(t, err, "is not a valid key name", name)
		_, err = gate.Named(name)
		require.ErrorIs(t, err, audit.ErrKey, name)
		_, err = public(gate).Named(name)
		require.ErrorIs(t, err, audit.ErrKey, name)
	}
}

func TestZeroKeyVerifiesNothing(t *testing.T) {
	t.Parallel()
	var none audit.PublicKey
	require.Empty(t, none.Name())
	require.False(t, none.Verify(nil, gate.Sign(nil)))
	_, err := none.Named("gate/2")
	require.ErrorIs(t, err, audit.ErrKey)
}
