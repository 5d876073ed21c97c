package egress_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

// TestMessageSignatureMatchesRFC9421 signs the request of RFC 9421, B.2.6, with its key.
func TestMessageSignatureMatchesRFC9421(t *testing.T) {
	t.Parallel()
	seed, err := base64.RawURLEncoding.DecodeString("n4Ni-HpISpVObnQMW0wOhCKROaIKqKtW_2ZYb2p9KcU")
	require.NoError(t, err)
	base := egress.SignatureBase(`;created=1618884473;keyid="test-key-ed25519"`, "date", "Tue, 20 Apr 2021 02:07:55 GMT", "@method", "POST",
		"@path", "/foo", "@authority", "example.com", "content-type", "application/json", "content-length", "18")
	signature := ed25519.Sign(ed25519.NewKeyFromSeed(seed), []byte(base))
	require.Equal(t, "wqcAqbmYJ2ji2glfAMaRy4gruYYnx2nEFN2HN6jrnDnQCK1u02Gb04v9EDgwUPiu4A0w6vuQv5lIp5WPpBKRCw==", base64.StdEncoding.EncodeToString(signature))
}

func TestAnAddressIsSignedAsItIsOnTheWire(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"https://Payroll.example.com":             "https://payroll.example.com/",
		"https://payroll.example.com:443/a%2Fb?x": "https://payroll.example.com/a%2Fb?x",
		"https://payroll.example.com:8443/?":      "https://payroll.example.com:8443/?",
		"http://127.0.0.1:80/a":                   "http://127.0.0.1/a",
	} {
		u, err := url.Parse(raw)
		require.NoError(t, err)
		require.Equal(t, want, egress.TargetURI(u), raw)
	}
}

func TestACallbackIsSignedAsAMessageOnRequest(t *testing.T) {
	t.Parallel()
	server := serveRaw(t, answer(okAnswer))
	deliverer := newDeliverer(t, egress.DelivererConfig{Policy: loopback()})
	a := attempt(t, server.url("/countersign?x=1").String())
	require.Equal(t, egress.Delivered, deliverer.Do(t.Context(), a).Class)
	require.NotContains(t, strings.ToLower(strings.Join(server.last(t).Headers, "\n")), "\nsignature", "off by default")

	var public []string
	for _, b := range []byte{1, 2} { // while a key is rotated
		key, err := egress.ParseSigningKey("whsk_" + base64.StdEncoding.EncodeToString(append(make([]byte, 31), b)))
		require.NoError(t, err)
		a.MessageKeys = append(a.MessageKeys, key)
		public = append(public, key.PublicKey().String())
	}
	a.MessageKeys = append(a.MessageKeys, egress.SigningKey{})
	require.Equal(t, egress.Delivered, deliverer.Do(t.Context(), a).Class)
	got := make(map[string]string)
	for _, h := range server.last(t).Headers {
		name, value, _ := strings.Cut(h, ": ")
		got[strings.ToLower(name)] = value
	}
	inputs, signatures := strings.Split(got["signature-input"], ", "), strings.Split(got["signature"], ", ")
	require.Len(t, inputs, 2)
	require.Len(t, signatures, 2)
	for i, key := range a.MessageKeys[:2] {
		label, parameters, _ := strings.Cut(inputs[i], "=")
		require.Equal(t, `("@method" "@target-uri" "content-digest" "content-type" "webhook-id" "webhook-timestamp")`+
			`;created=1614265330;expires=1614265630;keyid="`+key.PublicKey().ID()+`";alg="ed25519";tag="countersign-callback"`, parameters)
		base := `"@method": POST
"@target-uri": ` + server.url("/countersign?x=1").String() + `
"content-digest": ` + egress.ContentDigest(a.Body) + `
"content-type": application/json
"webhook-id": ` + a.ID + `
"webhook-timestamp": 1614265330
"@signature-params": ` + parameters
		m := regexp.MustCompile(`^` + label + `=:([A-Za-z0-9+/=]+):$`).FindStringSubmatch(signatures[i])
		require.NotNil(t, m, signatures[i])
		raw, err := base64.StdEncoding.DecodeString(m[1])
		require.NoError(t, err)
		point, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(public[i], "whpk_"))
		require.NoError(t, err)
		require.True(t, ed25519.Verify(point, []byte(base), raw), "signature %d", i+1)
	}
	require.Equal(t, time.Unix(1614265330, 0).Add(5*time.Minute).Unix(), int64(1614265630), "five minutes")
}
