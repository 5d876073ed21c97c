package identity_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/identity"
)

// logIn finishes a browser login whose ID token has these changes to its claims.
func (w *world) logIn(t *testing.T, secret string, changes ...any) (identity.Identity, error) {
	t.Helper()
	w.idp.set(func(p *idp) {
		p.meta = map[string]any{
			"issuer": p.url, "jwks_uri": p.url + "/keys", "authorization_endpoint": p.url + "/authorize",
			"token_endpoint": p.url + "/token", "userinfo_endpoint": p.url + "/userinfo",
		}
		p.login = w.token(t, append([]any{"aud", "console", "nonce", "n"}, changes...)...)
	})
	return w.verifier.Finish(t.Context(), identity.Client{Issuer: w.idp.url, ID: "console", Secret: secret}, identity.Attempt{Nonce: "n"}, "code")
}

func TestOktaGetsOneClientAuthentication(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{"secret", ""} {
		_, err := setup(t).logIn(t, secret)
		require.NoError(t, err, "secret %q", secret)
	}
}

func TestLoginErrorHasTheProvidersError(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]error{http.StatusBadRequest: identity.ErrInvalid, http.StatusServiceUnavailable: identity.ErrUnavailable} {
		w := setup(t)
		w.idp.code, w.idp.failure = status, map[string]any{"error": "invalid_grant", "error_description": "The code expired.\n" + strings.Repeat("x", 5000)}
		_, err := w.logIn(t, "")
		require.ErrorIs(t, err, want)
		require.ErrorContains(t, err, `"invalid_grant": "The code expired.\n`)
		require.Less(t, len(err.Error()), 600)
	}
}

// Okta's ID token has email but not email_verified. Its userinfo has both.
func TestUserinfoConfirmsTheEmailAddress(t *testing.T) {
	t.Parallel()
	profile := func(subject, email string, verified any) map[string]any {
		return map[string]any{"sub": subject, "email": email, "email_verified": verified, "groups": []string{"admins"}}
	}
	for name, c := range map[string]struct {
		inToken any
		profile map[string]any
		want    string
	}{
		"verified":              {nil, profile("u-1", "ana@example.com", true), "ana@example.com"},
		"another address":       {nil, profile("u-1", "new@example.com", true), "new@example.com"},
		"not verified":          {nil, profile("u-1", "ana@example.com", false), ""},
		"no statement":          {nil, profile("u-1", "ana@example.com", nil), ""},
		"another subject":       {nil, profile("u-2", "ana@example.com", true), ""},
		"userinfo is down":      {nil, nil, ""},
		"the token says no":     {false, profile("u-1", "ana@example.com", true), ""},
		"the token is complete": {true, profile("u-1", "new@example.com", true), "ana@example.com"},
	} {
		w := setup(t)
		w.idp.profile = c.profile
		who, err := w.logIn(t, "", "email_verified", c.inToken)
		require.NoError(t, err, name)
		require.Equal(t, "u-1", who.Subject, name)
		require.Equal(t, c.want, who.Email, name)
		require.NotContains(t, who.Claims, "groups", "roles come only from the signed token")
	}
}

func TestEntraConfirmsTheEmailAddressWithXmsEdov(t *testing.T) {
	t.Parallel()
	w := setup(t)
	for value, want := range map[any]string{true: "ana@example.com", "true": "ana@example.com", false: "", "false": "", nil: ""} {
		require.Equal(t, want, w.accept(t, w.token(t, "email_verified", nil, "xms_edov", value), "Entra").Email, "xms_edov %v", value)
	}
	require.Empty(t, w.accept(t, w.token(t, "email_verified", false, "xms_edov", true), "both").Email, "email_verified decides")
	require.NotContains(t, w.accept(t, w.token(t, "email_verified", nil, "xms_edov", false), "unverified").Claims, "email")
}

func TestEntraTokenWith200GroupsIsAccepted(t *testing.T) {
	t.Parallel()
	groups := make([]string, 200)
	for i := range groups {
		groups[i] = fmt.Sprintf("%08d-1111-2222-3333-444444444444", i)
	}
	w := setup(t)
	who, err := w.logIn(t, "", "groups", groups)
	require.NoError(t, err)
	require.Len(t, who.Claims["groups"], 200)
	w.accept(t, w.token(t, "groups", groups), "as a bearer token")
}

func TestAuth0AccessTokenIsAccepted(t *testing.T) {
	t.Parallel()
	w := setup(t)
	token := func(audiences ...string) string { return w.token(t, "aud", audiences, "azp", "some-client") }
	const tenant = "https://acme.eu.auth0.com/userinfo"
	w.accept(t, token(audience, w.idp.url+"/userinfo"), "the issuer's userinfo")
	w.accept(t, token(audience, tenant), "the tenant's userinfo, with a custom domain as issuer")
	w.refuse(t, token(w.idp.url+"/userinfo"), "for userinfo only")
	w.refuse(t, token(audience, tenant, "https://api.example.com"), "also for another API")
	w.refuse(t, token(audience, "https://api.example.com/userinfo"), "another host's userinfo")
	w.refuse(t, token(audience, "https://api.example.com/x.auth0.com/userinfo"), "a path that looks like a tenant")
}
