package identity_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/identity"
)

// TestBrowserLoginIsBoundToItsAttempt has the provider answer a code in every wrong way, one at a time.
func TestBrowserLoginIsBoundToItsAttempt(t *testing.T) {
	t.Parallel()
	w := setup(t)
	client := identity.Client{Issuer: w.idp.url, ID: "console", Redirect: "https://countersign.example.com/console/back"}
	attempt := identity.Attempt{State: "s", Nonce: "n", Verifier: "v"}
	metadata := func(authorize, token string) map[string]any {
		return map[string]any{"issuer": w.idp.url, "jwks_uri": w.idp.url + "/keys", "authorization_endpoint": authorize, "token_endpoint": token}
	}
	finish := func(meta map[string]any, status int, login any, a identity.Attempt) (identity.Identity, error) {
		w.idp.set(func(p *idp) { p.meta, p.code, p.login = meta, status, login })
		w.clock.move(365 * 24 * time.Hour) // what is known of the provider is old
		if claims, ok := login.([]any); ok {
			login = w.token(t, claims...)
			w.idp.set(func(p *idp) { p.login = login })
		}
		return w.verifier.Finish(t.Context(), client, a, "code")
	}
	whole := metadata(w.idp.url+"/authorize", w.idp.url+"/token")
	good := []any{"aud", "console", "nonce", "n"}

	who, err := finish(whole, 0, good, attempt)
	require.NoError(t, err)
	require.Equal(t, "u-1", who.Subject)
	for name, c := range map[string]struct {
		status  int
		login   any
		attempt identity.Attempt
	}{
		"another login":             {0, []any{"aud", "console", "nonce", "m"}, attempt},
		"of no login":               {0, []any{"aud", "console"}, attempt},
		"an attempt without nonce":  {0, []any{"aud", "console", "nonce", ""}, identity.Attempt{State: "s", Verifier: "v"}},
		"for another client":        {0, []any{"aud", audience, "nonce", "n"}, attempt},
		"of another issuer":         {0, []any{"aud", "console", "nonce", "n", "iss", "https://elsewhere.example"}, attempt},
		"nobody":                    {0, "", attempt},
		"no token":                  {0, "a.b.c", attempt},
		"a code that is not taken":  {http.StatusBadRequest, good, attempt},
		"a code that is not wanted": {http.StatusForbidden, good, attempt},
	} {
		who, err := finish(whole, c.status, c.login, c.attempt)
		require.ErrorIs(t, err, identity.ErrInvalid, name)
		require.Zero(t, who, name)
	}
	for name, c := range map[string]struct {
		meta   map[string]any
		status int
	}{
		"a provider that fails":     {whole, http.StatusInternalServerError},
		"one without a first door":  {metadata("", w.idp.url+"/token"), 0},
		"one without a second door": {metadata(w.idp.url+"/authorize", ""), 0},
		"one without keys":          {map[string]any{"issuer": w.idp.url, "authorization_endpoint": "x", "token_endpoint": w.idp.url + "/token"}, 0},
	} {
		_, err := finish(c.meta, c.status, good, attempt)
		require.ErrorIs(t, err, identity.ErrUnavailable, name)
	}
}

// TestStolenCodeIsUseless has a browser led to its provider and back: what proves that the code is
// ours is not in any address (RFC 7636), and is said to the provider alone.
func TestStolenCodeIsUseless(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.idp.meta = map[string]any{
		"issuer": w.idp.url, "jwks_uri": w.idp.url + "/keys", "authorization_endpoint": w.idp.url + "/authorize?tenant=7", "token_endpoint": w.idp.url + "/token",
	}
	client := identity.Client{Issuer: w.idp.url, ID: "con:sole", Secret: "p%ss", Scope: "groups", Redirect: "https://countersign.example.com/console/back"}
	attempt := identity.Attempt{State: "s", Nonce: "n", Verifier: "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"}

	to, err := w.verifier.Begin(t.Context(), client, attempt)
	require.NoError(t, err)
	at, query, _ := strings.Cut(to, "?")
	require.Equal(t, w.idp.url+"/authorize", at)
	asked, err := url.ParseQuery(query)
	require.NoError(t, err)
	require.Equal(t, url.Values{
		"tenant": {"7"}, "response_type": {"code"}, "scope": {"openid email groups"}, "client_id": {client.ID}, "redirect_uri": {client.Redirect},
		"state": {"s"}, "nonce": {"n"}, "code_challenge": {"E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"}, "code_challenge_method": {"S256"}, // RFC 7636 appendix B
	}, asked)

	w.idp.set(func(p *idp) { p.login = w.token(t, "aud", client.ID, "nonce", "n") })
	_, err = w.verifier.Finish(t.Context(), client, attempt, "c0de")
	require.NoError(t, err)
	require.Equal(t, url.Values{
		"grant_type": {"authorization_code"}, "code": {"c0de"}, "redirect_uri": {client.Redirect}, "code_verifier": {attempt.Verifier},
	}, w.idp.brought.PostForm)
	id, secret, ok := w.idp.brought.BasicAuth()
	require.True(t, ok)
	require.Equal(t, "application/json", w.idp.brought.Header.Get("Accept"), "some would answer a form")
	require.Equal(t, []string{"con%3Asole", "p%25ss"}, []string{id, secret}, "as RFC 6749 section 2.3.1 spells them")

	client.Secret = ""
	_, err = w.verifier.Finish(t.Context(), client, attempt, "c0de")
	require.NoError(t, err)
	_, _, ok = w.idp.brought.BasicAuth()
	require.False(t, ok, "a client that has no secret")
}

func TestLoginDoesNotStartWithAnUnavailableProvider(t *testing.T) {
	t.Parallel()
	w := setup(t)
	client := identity.Client{Issuer: w.idp.url, ID: "console", Redirect: "https://countersign.example.com/console/back"}
	attempt := identity.Attempt{State: "s", Nonce: "n", Verifier: "v"}
	provider := func(status int, authorize, token string) {
		w.clock.move(time.Hour)
		w.idp.set(func(p *idp) {
			p.status, p.meta = status, map[string]any{"issuer": p.url, "jwks_uri": p.url + "/keys", "authorization_endpoint": authorize, "token_endpoint": token}
		})
	}
	lead := func(what string) {
		t.Helper()
		to, err := w.verifier.Begin(t.Context(), client, attempt)
		require.ErrorIs(t, err, identity.ErrUnavailable, what)
		require.Empty(t, to, what)
	}
	authorize, token := w.idp.url+"/authorize", w.idp.url+"/token"
	provider(0, authorize, token)
	_, err := w.verifier.Begin(t.Context(), client, attempt)
	require.NoError(t, err)
	w.clock.move(time.Hour - time.Second)
	_, err = w.verifier.Begin(t.Context(), client, attempt)
	require.NoError(t, err)
	require.Equal(t, 1, w.idp.times(), "it is asked once an hour")

	provider(http.StatusInternalServerError, authorize, token)
	lead("one that is down, by addresses of an hour ago")
	provider(0, "https://[", token)
	lead("one whose address is none")
	provider(0, "", token)
	lead("one without an address")
	for _, nowhere := range []string{"https://[", "http://127.0.0.1:1/token"} {
		provider(0, authorize, nowhere)
		who, err := w.verifier.Finish(t.Context(), client, attempt, "code")
		require.ErrorIs(t, err, identity.ErrUnavailable, nowhere)
		require.Zero(t, who, nowhere)
	}
}
