package upstreamauth_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"countersign/jobs/upstream/upstreamauth"
)

// verified returns the claims of an assertion that rsaKey has signed.
func verified(t *testing.T, assertion string) jwt.MapClaims {
	t.Helper()
	claims := jwt.MapClaims{}
	_, err := jwt.ParseWithClaims(assertion, claims, func(*jwt.Token) (any, error) { return &rsaKey().PublicKey, nil },
		jwt.WithValidMethods([]string{"RS256"}), jwt.WithExpirationRequired())
	require.NoError(t, err)
	return claims
}

func serviceAccount(t *testing.T, service *mock) string {
	t.Helper()
	key, err := json.Marshal(map[string]string{
		"type": "service_account", "client_email": "gate@example.com", "private_key": rsaPEM(), "token_uri": service.URL + "/token",
	})
	require.NoError(t, err)
	return string(key)
}

func idToken(t *testing.T) string {
	t.Helper()
	token, err := jwt.NewWithClaims(jwt.SigningMethodRS256, jwt.MapClaims{"exp": 4102444800}).SignedString(rsaKey())
	require.NoError(t, err)
	return token
}

func TestGCPKey(t *testing.T) {
	t.Parallel()
	service := serve(t, respond(http.StatusOK, `{"access_token": "ya29.minted", "expires_in": 3600, "id_token": "`+idToken(t)+`"}`))
	g := newGate(t, `gcp: {key: env:KEY, subject: admin@example.com}`, serviceAccount(t, service))
	require.NoError(t, upstreamauth.Check(g.config.Auth))
	require.Equal(t, "Bearer ya29.minted", g.get("/a", "ya29.minted").Header.Get("Authorization"))
	require.Subset(t, verified(t, service.last().form().Get("assertion")), jwt.MapClaims{
		"iss": "gate@example.com", "sub": "admin@example.com", "scope": "https://www.googleapis.com/auth/cloud-platform",
	})

	g = newGate(t, `gcp: {key: env:KEY, audience: run}`, serviceAccount(t, service))
	require.Equal(t, "Bearer "+idToken(t), g.get("/a", idToken(t)).Header.Get("Authorization"))
	require.Equal(t, "run", verified(t, service.last().form().Get("assertion"))["target_audience"])
}

func TestGCPMetadata(t *testing.T) {
	t.Parallel()
	const account = "/computeMetadata/v1/instance/service-accounts/default"
	mux := http.NewServeMux()
	mux.Handle("GET "+account+"/token", mint())
	mux.Handle("GET "+account+"/identity", respond(http.StatusOK, idToken(t)))
	service := serve(t, mux.ServeHTTP)
	g := newGate(t, fmt.Sprintf(`gcp: {metadata_url: %q, scopes: [a, b]}`, service.URL), "")
	require.Equal(t, "Bearer minted-1", g.get("/a").Header.Get("Authorization"))
	require.Equal(t, "Google", service.last().Header.Get("Metadata-Flavor"))
	require.Equal(t, "a,b", service.last().URL.Query().Get("scopes"))

	g = newGate(t, fmt.Sprintf(`gcp: {metadata_url: %q, audience: run}`, service.URL), "")
	require.Equal(t, "Bearer "+idToken(t), g.get("/a").Header.Get("Authorization"))
	require.Equal(t, "run", service.last().URL.Query().Get("audience"))
}

func githubApp(service *mock, more string) string {
	return fmt.Sprintf(`github_app: {app_id: 12, installation_id: 34, private_key: env:KEY, api_url: %q%s}`, service.URL, more)
}

func TestGitHubApp(t *testing.T) {
	t.Parallel()
	service := serve(t, respond(http.StatusCreated, `{"token": "ghs_minted", "expires_at": "2100-01-01T00:00:00Z"}`))
	g := newGate(t, githubApp(service, ", repositories: [site], permissions: {contents: read}"), rsaPEM())
	require.Equal(t, "Bearer ghs_minted", g.get("/a", "ghs_minted").Header.Get("Authorization"))
	got := service.last()
	require.Equal(t, "POST /app/installations/34/access_tokens", got.Method+" "+got.RequestURI)
	require.JSONEq(t, `{"repositories": ["site"], "permissions": {"contents": "read"}}`, got.body)
	require.Equal(t, "12", verified(t, strings.TrimPrefix(got.Header.Get("Authorization"), "Bearer "))["iss"])
}

func TestRejectedAssertionIsNotQuoted(t *testing.T) {
	t.Parallel()
	service := serve(t, func(w http.ResponseWriter, r *http.Request) {
		respond(http.StatusUnauthorized, `{"message": "Bad credentials: `+r.Header.Get("Authorization")+`"}`)(w, r)
	})
	_, err := newGate(t, githubApp(service, ""), rsaPEM()).signIn()
	require.EqualError(t, err, "get a token: the token service responded with status 401 Bad credentials: Bearer [redacted]")
}

func TestCheckRejectsUnusableKeys(t *testing.T) {
	t.Parallel()
	service := serve(t, mint())
	for _, tt := range []struct{ auth, key, want string }{
		{githubApp(service, ""), "not PEM", "env:KEY does not contain an RSA private key"},
		{`gcp: {key: env:KEY}`, `{"type": "external_account"}`, "env:KEY does not contain the JSON key of a service account"},
		{`gcp: {key: env:KEY}`, strings.Replace(serviceAccount(t, service), "token_uri", "other", 1), "the token_uri in env:KEY"},
	} {
		require.ErrorContains(t, upstreamauth.Check(load(t, service.URL, tt.auth, tt.key).Auth), tt.want)
	}
}
