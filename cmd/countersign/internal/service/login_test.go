package service

import (
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/identity"
	"countersign/policy"
)

// The provider has its keys and its token endpoint on other hosts, as Google does. Only the proxy knows those names.
func TestLoginReachesItsProviderThroughAProxy(t *testing.T) {
	t.Parallel()
	const issuer = "https://example.com"
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Host == "example.com":
			_, _ = fmt.Fprintf(w, `{"issuer": %q, "authorization_endpoint": %[1]q, "jwks_uri": "https://keys.example.com", "token_endpoint": "https://token.example.com"}`, issuer)
		case r.Host == "token.example.com":
			http.Error(w, `{"error": "invalid_grant"}`, http.StatusBadRequest)
		case strings.Contains(r.Header.Get("Accept"), "application/jwk-set+json"):
			_, _ = fmt.Fprintf(w, `{"keys": [{"kty": "RSA", "e": "AQAB", "n": %q}]}`, strings.Repeat("_", 344))
		default:
			w.WriteHeader(http.StatusNotAcceptable)
		}
	}))
	t.Cleanup(provider.Close)
	proxy := httptest.NewServer(tunnelTo(t, provider.Listener.Addr().String()))
	t.Cleanup(proxy.Close)
	env := map[string]string{"CA": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw})), "PASS": "Basic c2VjcmV0"}
	verifierWith := func(settings string) *identity.Verifier {
		text := fmt.Sprintf("logins: [{issuer: %q, audience: gate, proxy: %q, %s}]%s", issuer, proxy.URL, settings, requiredSections)
		config, err := policy.Parse("countersign.yaml", []byte(text), func(name string) string { return env[name] })
		require.NoError(t, err)
		verifier, err := NewLoginVerifier(func() *policy.Config { return config }, time.Now) //nolint:forbidigo // it only dates the keys
		require.NoError(t, err)
		return verifier
	}
	require.ErrorContains(t, verifierWith("ca: env:CA").Reach(t.Context(), issuer), "407")
	require.ErrorContains(t, verifierWith("proxy_authorization: env:PASS").Reach(t.Context(), issuer), "certificate")
	verifier := verifierWith("ca: env:CA, proxy_authorization: env:PASS")
	require.NoError(t, verifier.Reach(t.Context(), issuer))
	_, err := verifier.Finish(t.Context(), identity.Client{Issuer: issuer, ID: "console"}, identity.Attempt{State: "s", Nonce: "n", Verifier: "v"}, "code")
	require.ErrorContains(t, err, "invalid_grant")
}

// tunnelTo is a proxy that connects every name to one address.
func tunnelTo(t *testing.T, address string) http.HandlerFunc {
	t.Helper()
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic c2VjcmV0" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		server, dialErr := new(net.Dialer).DialContext(r.Context(), "tcp", address)
		client, _, err := http.NewResponseController(w).Hijack()
		if !assert.NoError(t, dialErr) || !assert.NoError(t, err) {
			return
		}
		pipe := func(to net.Conn, from io.Reader) {
			_, _ = io.Copy(to, from)
			_ = to.Close()
		}
		go pipe(server, client)
		pipe(client, io.MultiReader(strings.NewReader("HTTP/1.1 200 OK\r\n\r\n"), server))
	}
}
