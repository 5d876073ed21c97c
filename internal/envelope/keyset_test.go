package envelope_test

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/envelope"
)

// keysetOfOld is one with which the ciphertexts of the next test were made.
const keysetOfOld = `{"primaryKeyId":1069826836, "key":[{"keyData":{"typeUrl":"type.googleapis.com/google.crypto.tink.AesGcmKey", ` +
	`"value":"GiDtKgrsXHb3ta1gYWr7VlT4ADt7SmGkxKFcBHAsfz4stw==", "keyMaterialType":"SYMMETRIC"}, "status":"ENABLED", ` +
	`"keyId":1069826836, "outputPrefixType":"TINK"}]}`

// TestWhatIsStoredStaysReadable has ciphertexts as databases hold them: how they are made may only be
// changed together with a way to read these.
func TestWhatIsStoredStaysReadable(t *testing.T) {
	t.Parallel()
	underKeyset, err := hex.DecodeString("013fc4431407b72339dacc0aee07f36a0b9fe99619d95fd1caa385d491440e05fce417fa0f446429517855366f02afe3")
	require.NoError(t, err)
	underTicket, err := hex.DecodeString("02e3c4bd016549cbea222127749b9f19cfe4f8a6385184dc354a58f8dc0dc37724dd68395e49c1b52e2b9024")
	require.NoError(t, err)
	var secret [32]byte
	for i := range secret {
		secret[i] = byte(i)
	}
	data, err := envelope.Under(approvals.NewKey(secret, false))
	require.NoError(t, err)
	b := box(t, keysetOfOld)

	plain, err := b.Open(underKeyset, "tkt_1", "key")
	require.NoError(t, err)
	require.Equal(t, "stored long ago", string(plain))
	plain, err = data.Open(underTicket, "tkt_1", "body")
	require.NoError(t, err)
	require.Equal(t, "stored long ago", string(plain))

	require.Equal(t, underKeyset[:5], b.Primary(), "what is under older keys is found by how it begins")
	require.True(t, envelope.OfData(underTicket))
	require.True(t, envelope.OfData(underTicket[:1]))
	require.False(t, envelope.OfData(underKeyset))
	require.False(t, envelope.OfData(nil))
}

// edited is a keyset with a change of its JSON.
func edited(t *testing.T, keyset string, change func(whole map[string]any, keys []any)) string {
	t.Helper()
	var whole map[string]any
	decoder := json.NewDecoder(strings.NewReader(keyset))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&whole))
	keys, ok := whole["key"].([]any)
	require.True(t, ok, "its keys")
	change(whole, keys)
	out, err := json.Marshal(whole)
	require.NoError(t, err)
	return string(out)
}

func TestAKeysetThatCannotSealIsRefusedBeforeAnythingIsStored(t *testing.T) {
	t.Parallel()
	for name, keyset := range map[string]string{
		"its only key is disabled": strings.Replace(keysetOfOld, "ENABLED", "DISABLED", 1),
		"it has no primary key":    strings.Replace(keysetOfOld, `"primaryKeyId":1069826836`, `"primaryKeyId":1`, 1),
		"its key is for a MAC":     strings.Replace(keysetOfOld, "AesGcmKey", "HmacKey", 1),
		"it is longer than 64 KiB": keysetOfOld + strings.Repeat(" ", 64<<10+1-len(keysetOfOld)),
	} {
		_, err := envelope.New(keyset)
		require.ErrorIs(t, err, envelope.ErrKeyset, name)
	}
	box(t, keysetOfOld+strings.Repeat(" ", 64<<10-len(keysetOfOld)))
}

func TestABoxSaysWhetherItsKeysWereReplacedByOthers(t *testing.T) {
	t.Parallel()
	old := newKeyset(t)
	rotated, err := envelope.Rotate(old)
	require.NoError(t, err)
	reversed := edited(t, rotated, func(_ map[string]any, keys []any) { slices.Reverse(keys) })
	fewer := edited(t, rotated, func(whole map[string]any, keys []any) {
		whole["key"] = slices.DeleteFunc(keys, func(k any) bool { return k.(map[string]any)["keyId"] != whole["primaryKeyId"] })
	})
	back := edited(t, rotated, func(whole map[string]any, keys []any) { whole["primaryKeyId"] = keys[0].(map[string]any)["keyId"] })

	b := box(t, old)
	for _, c := range []struct {
		name, keyset string
		changed      bool
	}{
		{"the same", old, false},
		{"one more", rotated, true},
		{"in another order", reversed, false},
		{"an old one gone", fewer, true},
		{"it is back", rotated, true},
		{"the old one seals again", back, true},
	} {
		next := box(t, c.keyset)
		require.Equal(t, c.changed, b.Replace(next), c.name)
		require.Equal(t, next.Primary(), b.Primary(), c.name)
		plain, err := next.Open(seal(t, b, "new", "a"), "a")
		require.NoError(t, err, c.name)
		require.Equal(t, "new", string(plain), c.name)
	}
}
