package client_test

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
)

// own is a key of these tests, whose public half a fuzzer can know and whose other half it cannot use.
var own = ed25519.NewKeyFromSeed(bytes.Repeat([]byte{7}, ed25519.SeedSize))

func ownPublic() []byte { return own.Public().(ed25519.PublicKey) } //nolint:forcetypeassert // it is one

// FuzzCallback looks for an unsigned callback that verifies.
func FuzzCallback(f *testing.F) {
	f.Add(vectorID, "1614265330", vectorSigned, vectorBody)
	f.Add("msg_p5jXN8AQM9LWM0D4loKWxJek.1614265330", "1614265330", vectorSigned, vectorBody)
	f.Add(vectorID, "+1614265330", "v1, "+vectorSigned+" v1a,AAAA", vectorBody+" ")
	f.Add("", "-1", "v2,", "")
	v, err := client.NewVerifier(client.CallbackConfig{Secrets: []client.Secret{vectorSecret}, PublicKeys: []string{vectorPublic}, AnyCaller: true, Now: at(vectorTime)})
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, id, stamp, signatures, body string) {
		h := http.Header{"Webhook-Id": {id}, "Webhook-Timestamp": {stamp}, "Webhook-Signature": {signatures}}
		if v.Verify(t.Context(), h, []byte(body)) == nil && (id != vectorID || stamp != "1614265330" || body != vectorBody) {
			t.Errorf("%q at %q with %q passes as %q", id, stamp, signatures, body)
		}
	})
}

// FuzzMessageSignature does so with signatures of whole requests: none was ever made here.
func FuzzMessageSignature(f *testing.F) {
	covered := `("@method" "@target-uri" "content-digest" "content-type" "webhook-id" "webhook-timestamp")`
	f.Add("sig1="+covered+`;created=1614265330;expires=1614265630;keyid="k";alg="ed25519";tag="countersign"`, "sig1=:"+base64.StdEncoding.EncodeToString(make([]byte, 64))+":", "/x?y=1", "{}")
	f.Add("sig1=();created=0;expires=999999999999", "sig1=::", "*", "")
	f.Add(",,;=", `a="b,c"`, "//", "x")
	v, err := client.NewVerifier(client.CallbackConfig{PublicKeys: []string{vectorPublic}, ReceivedAt: "https://payroll.example.com", Now: at(vectorTime)})
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, input, signature, target, body string) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://payroll.example.com/", strings.NewReader(body))
		require.NoError(t, err)
		r.RequestURI = target
		r.Header = http.Header{"Signature-Input": {input}, "Signature": {signature}, "Webhook-Id": {vectorID}, "Webhook-Timestamp": {"1614265330"}, "Webhook-Signature": {vectorSigned}}
		if v.VerifyRequest(r, []byte(body)) == nil {
			t.Errorf("%q with %q passes", input, signature)
		}
	})
}

type published string

func (p published) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(string(p)))}, nil
}

// FuzzJWKS reads keys that anybody may have published: only one that is there counts.
func FuzzJWKS(f *testing.F) {
	x := base64.RawURLEncoding.EncodeToString(ownPublic())
	f.Add(`{"keys": [{"kty": "OKP", "crv": "Ed25519", "use": "sig", "x": "` + x + `"}]}`)
	f.Add(`{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "AAAA"}, {"kty": "RSA", "n": "AQAB", "x": "` + x + `"}, null]}`)
	f.Add(`{"keys": {}}`)
	f.Add(`[`)
	signature := "v1a," + base64.StdEncoding.EncodeToString(ed25519.Sign(own, []byte(vectorID+".1614265330."+vectorBody)))
	f.Fuzz(func(t *testing.T, document string) {
		v, err := client.NewVerifier(client.CallbackConfig{
			JWKS: "https://countersign.example.com/.well-known/jwks.json", AnyCaller: true, Now: at(vectorTime), HTTPClient: &http.Client{Transport: published(document)},
		})
		require.NoError(t, err)
		err = v.Verify(t.Context(), signedHeader(vectorID, vectorTime, signature), []byte(vectorBody))
		if err == nil && !strings.Contains(document, x[:42]) && !strings.Contains(document, `\`) { // the last bits do not count
			t.Errorf("a key that %q does not have has signed", document)
		}
	})
}
