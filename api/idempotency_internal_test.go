package api

import (
	"crypto/sha256"
	"testing"

	"github.com/gowebpki/jcs"
	"github.com/stretchr/testify/require"

	"countersign/api/strictjson"
)

// FuzzFingerprintsStayAsTheyWere holds the canonical form against a second implementation of RFC 8785, the one that keys in
// databases were bound with: a difference would answer a retry with idempotency_key_reused.
func FuzzFingerprintsStayAsTheyWere(f *testing.F) {
	for _, seed := range []string{
		`{"b":1, "a":[1e400,-0,-0.0,0.10,1E+2,1e21,1e-7,12345678901234567890,123456789012345,null,true]}`,
		`{"\u20ac":1,"\r":2,"\ufb33":3,"1":4,"\ud83d\ude00":5,"\u0080":6,"ö":7,"":8}`,
		`"<>&\/\u2028\u007f\u001f\b\f\ufffd"`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body string) {
		raw := `{"upstream":"u","method":"GET","path":"/","body":` + body + `}`
		doc, err := strictjson.Decode([]byte(raw), new(SubmitRequest))
		if err != nil {
			return
		}
		key, err := idempotencyKey("k", doc)
		require.NoError(t, err)
		require.Equal(t, raw, string(doc.Raw), "the request is left as it came")
		want, err := jcs.Transform(doc.Distinct())
		require.NoError(t, err)
		require.Equal(t, sha256.Sum256(append([]byte(submitRoute+"\x00"), want...)), key.Fingerprint, "%s", want)
	})
}
