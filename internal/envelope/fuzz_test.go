package envelope_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/envelope"
)

// FuzzOpen changes ciphertexts and where they stand: only what was sealed for a place opens there.
func FuzzOpen(f *testing.F) {
	text, err := envelope.NewKeyset()
	require.NoError(f, err)
	box, err := envelope.New(text)
	require.NoError(f, err)
	var secret [32]byte
	secret[0] = 1
	data, err := envelope.Under(approvals.NewKey(secret, false))
	require.NoError(f, err)
	f.Add("tkt_1", "body", "tkt_1", "body", []byte{}, 0)
	f.Add("tkt_1", "body", "tkt_1b", "ody", []byte{}, 0)
	f.Add("a", "", "", "a", []byte{1}, 3)
	f.Add("a", "b", "a", "b", []byte{0, 0, 0}, 100)
	f.Fuzz(func(t *testing.T, a, b, c, d string, flips []byte, at int) {
		for _, s := range []interface {
			Seal(plain []byte, place ...string) ([]byte, error)
			Open(sealed []byte, place ...string) ([]byte, error)
		}{box, data} {
			sealed, err := s.Seal([]byte("plain"), a, b)
			require.NoError(t, err)
			changed := bytes.Clone(sealed)
			for i, flip := range flips {
				changed[(max(at, 0)%len(changed)+i)%len(changed)] ^= flip
			}
			got, err := s.Open(changed, c, d)
			same := bytes.Equal(changed, sealed) && a == c && b == d
			if same != (err == nil) || same && string(got) != "plain" {
				t.Errorf("sealed for %q %q, changed: %t, opens for %q %q: %v", a, b, !bytes.Equal(changed, sealed), c, d, err)
			}
			_, err = s.Open(flips, c, d)
			require.ErrorIs(t, err, envelope.ErrSealed)
		}
	})
}
