package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/internal/egress"
)

// captured is a callback as Countersign has posted it to an address.
func captured(t *testing.T, change func(*egress.Attempt)) (*http.Request, []byte) {
	t.Helper()
	requests, bodies := make(chan *http.Request, 1), make(chan []byte, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r
		bodies <- body
	}))
	t.Cleanup(server.Close)
	secret, err := egress.ParseSecret(vectorSecret)
	require.NoError(t, err)
	key, err := egress.ParseSigningKey(vectorPrivate)
	require.NoError(t, err)
	a := egress.Attempt{
		URL: server.URL + "/hook/a%2Fb?x=1", ID: "msg_1", Number: 1, Body: []byte(succeeded),
		Secrets: []egress.Secret{secret}, MessageKeys: []egress.SigningKey{key},
	}
	if change != nil {
		change(&a)
	}
	require.Empty(t, deliverer(t).Do(t.Context(), a).Err)
	return receive(t, requests, "the request"), receive(t, bodies, "its body")
}

func TestAMessageSignatureHoldsForOneRequestToOneAddress(t *testing.T) {
	t.Parallel()
	request, body := captured(t, nil)
	origin := "http://" + request.Host
	for name, row := range map[string]struct {
		config client.CallbackConfig
		change func(r *http.Request, body []byte) []byte
		want   error
	}{
		"as it came":      {},
		"behind a router": {change: func(r *http.Request, b []byte) []byte { r.URL.Path = "/b"; return b }},
		"beside another's signature": {change: func(r *http.Request, b []byte) []byte {
			r.Header.Add("Signature-Input", `proxy=("@path");keyid="x"`)
			r.Header.Add("Signature", "proxy=:AAAA:")
			return b
		}},
		"another origin": {config: client.CallbackConfig{ReceivedAt: "https://other.example.com"}, want: client.ErrCallbackSignature},
		"another path":   {change: func(r *http.Request, b []byte) []byte { r.RequestURI = "/hook/a/b?x=1"; return b }, want: client.ErrCallbackSignature},
		"another query":  {change: func(r *http.Request, b []byte) []byte { r.RequestURI += "&y"; return b }, want: client.ErrCallbackSignature},
		"another method": {change: func(r *http.Request, b []byte) []byte { r.Method = "PUT"; return b }, want: client.ErrCallbackSignature},
		"another body":   {change: func(_ *http.Request, b []byte) []byte { return append(b, ' ') }, want: client.ErrCallbackSignature},
		"another type":   {change: func(r *http.Request, b []byte) []byte { r.Header.Set("Content-Type", "text/plain"); return b }, want: client.ErrCallbackSignature},
		"another id":     {change: func(r *http.Request, b []byte) []byte { r.Header.Set("Webhook-Id", "msg_2"); return b }, want: client.ErrCallbackSignature},
		"fewer components": {change: func(r *http.Request, b []byte) []byte {
			r.Header.Set("Signature-Input", strings.Replace(r.Header.Get("Signature-Input"), ` "webhook-id"`, "", 1))
			return b
		}, want: client.ErrCallbackSignature},
		"no message signature": {change: func(r *http.Request, b []byte) []byte { r.Header.Del("Signature"); return b }, want: client.ErrCallbackSignature},
		"an hour later":        {config: client.CallbackConfig{Now: func() time.Time { return time.Now().Add(time.Hour) }}, want: client.ErrCallbackTime}, //nolint:forbidigo // compared with the real clock
		"another key":          {config: client.CallbackConfig{PublicKeys: []string{"whpk_" + strings.Repeat("A", 43) + "="}}, want: client.ErrCallbackSignature},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := row.config
			if c.ReceivedAt == "" {
				c.ReceivedAt = origin
			}
			if c.PublicKeys == nil {
				c.PublicKeys = []string{vectorPublic}
			}
			if c.Now == nil {
				c.Now = time.Now //nolint:forbidigo // likewise
			}
			v, err := client.NewVerifier(c)
			require.NoError(t, err)
			r, sent := request.Clone(t.Context()), append([]byte{}, body...)
			if row.change != nil {
				sent = row.change(r, sent)
			}
			require.ErrorIs(t, v.VerifyRequest(r, sent), row.want)
			require.ErrorIs(t, v.Verify(t.Context(), r.Header, sent), client.ErrCallbackSignature, "a header alone does not do")
		})
	}
}

func TestASecretDoesNotStandInForAMessageSignature(t *testing.T) {
	t.Parallel()
	request, body := captured(t, func(a *egress.Attempt) { a.SigningKeys, a.MessageKeys = a.MessageKeys, nil })
	v := verifier(t, client.CallbackConfig{
		ReceivedAt: "http://" + request.Host, Secrets: []client.Secret{vectorSecret}, PublicKeys: []string{vectorPublic}, Now: time.Now, //nolint:forbidigo // likewise
	})
	require.ErrorIs(t, v.VerifyRequest(request, body), client.ErrCallbackSignature)
	for _, c := range []client.CallbackConfig{
		{ReceivedAt: "https://a.example.com", Secrets: []client.Secret{vectorSecret}},
		{ReceivedAt: "a.example.com", PublicKeys: []string{vectorPublic}},
		{ReceivedAt: "https://a.example.com/path", PublicKeys: []string{vectorPublic}},
	} {
		_, err := client.NewVerifier(c)
		require.ErrorContains(t, err, "ReceivedAt", "%+v", c)
	}
}

func TestTheMiddlewareTakesMessageSignaturesByPublishedKeys(t *testing.T) {
	t.Parallel()
	key, err := egress.ParseSigningKey(vectorPrivate)
	require.NoError(t, err)
	published := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(egress.JWKS([]egress.SigningKey{key}))
	}))
	t.Cleanup(published.Close)
	secret, err := egress.ParseSecret(vectorSecret)
	require.NoError(t, err)
	var verify func(http.Handler) http.Handler
	got := make(chan client.CallbackEvent, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		verify(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			e, _ := client.EventFrom(r.Context())
			got <- e
		})).ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	verify, err = client.VerifyCallback(client.CallbackConfig{ReceivedAt: server.URL, JWKS: published.URL})
	require.NoError(t, err)
	a := egress.Attempt{
		URL: server.URL + "/hook", ID: "msg_1", Number: 1, Body: []byte(succeeded), Secrets: []egress.Secret{secret}, MessageKeys: []egress.SigningKey{key},
	}
	require.Empty(t, deliverer(t).Do(t.Context(), a).Err)
	require.Equal(t, "tkt_1", receive(t, got, "the event").Data.TicketID)
	a.MessageKeys = nil
	require.Equal(t, http.StatusUnauthorized, deliverer(t).Do(t.Context(), a).Status, "nothing less will do")
	challenge := deliverer(t).Challenge(t.Context(), egress.ChallengeRequest{
		URL: server.URL + "/hook", ID: "msg_2", Secrets: a.Secrets, MessageKeys: []egress.SigningKey{key}, Nonce: "nonce-of-the-test-12345",
	})
	require.True(t, challenge.Verified, "%v", challenge.Cause)
}
