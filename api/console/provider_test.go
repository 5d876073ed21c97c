package console_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/console"
	"countersign/internal/egress"
	"countersign/internal/identity"
)

// provider is an OpenID Connect provider on loopback. It logs every visitor in as Email.
type provider struct {
	url string
	key *ecdsa.PrivateKey

	mu             sync.Mutex
	codes          map[string]url.Values // the request that each code was issued for
	email          string
	changed        map[string]any // claims that differ from the right ones
	verifierNeeded int
}

func b64(raw []byte) string { return base64.RawURLEncoding.EncodeToString(raw) }

// ServeHTTP serves the metadata, the keys, the login page and the token exchange.
func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		p.reply(w, map[string]any{"issuer": p.url, "jwks_uri": p.url + "/keys", "authorization_endpoint": p.url + "/authorize?tenant=1", "token_endpoint": p.url + "/token"})
	case "/keys":
		raw, _ := p.key.PublicKey.Bytes()
		p.reply(w, map[string]any{"keys": []any{map[string]any{"kty": "EC", "crv": "P-256", "kid": "one", "x": b64(raw[1:33]), "y": b64(raw[33:])}}})
	case "/authorize":
		q := r.URL.Query()
		code := fmt.Sprintf("code-%d", len(p.codes))
		p.codes[code] = q
		http.Redirect(w, r, q.Get("redirect_uri")+"?code="+code+"&state="+url.QueryEscape(q.Get("state")), http.StatusFound) //nolint:gosec // a provider redirects to the client's address
	case "/token":
		p.token(w, r)
	default:
		http.NotFound(w, r)
	}
}

func (p *provider) token(w http.ResponseWriter, r *http.Request) {
	id, secret, _ := r.BasicAuth()
	asked, known := p.codes[r.PostFormValue("code")]
	delete(p.codes, r.PostFormValue("code")) // once
	sum := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	if !known || id != "console" || secret != clientSecret || asked.Get("code_challenge") != b64(sum[:]) ||
		asked.Get("code_challenge_method") != "S256" || asked.Get("redirect_uri") != r.PostFormValue("redirect_uri") {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	p.verifierNeeded++
	now := realTime().Unix()
	claims := map[string]any{
		"iss": p.url, "sub": "sub of " + p.email, "aud": "console", "exp": now + 300, "iat": now, "nonce": asked.Get("nonce"), "email": p.email, "email_verified": true,
	}
	for name, value := range p.changed {
		claims[name] = value
	}
	p.reply(w, map[string]any{"token_type": "Bearer", "access_token": "of no use", "id_token": p.sign(claims)})
}

func (p *provider) sign(claims map[string]any) string {
	head, _ := json.Marshal(map[string]any{"alg": "ES256", "kid": "one", "typ": "JWT"})
	body, _ := json.Marshal(claims)
	text := b64(head) + "." + b64(body)
	sum := sha256.Sum256([]byte(text))
	r, s, err := ecdsa.Sign(rand.Reader, p.key, sum[:])
	if err != nil {
		panic(err)
	}
	return text + "." + b64(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
}

func (p *provider) reply(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v)
}

func (p *provider) set(email string, changed map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.email, p.changed = email, changed
}

// setupProvider starts a console with a provider login.
func setupProvider(t *testing.T) (*fixture, *provider) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err, "make a key")
	p := &provider{key: key, codes: map[string]url.Values{}}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	h := setup(t, func(h *fixture, c *console.Config) {
		h.reload(t, withProvider(configuration, p))
		verifier, err := identity.New(identity.Config{
			HTTP: egress.LoginClient(egress.LoginConfig{
				Issuers: func() []string { return []string{p.url} }, AllowLoopback: func() bool { return true }, Tokens: true,
			}),
			Logins: func() []identity.Login { return []identity.Login{{Issuer: p.url, Audience: "countersign"}} }, Now: realTime,
		})
		require.NoError(t, err, "make a verifier")
		client := identity.Client{Issuer: p.url, ID: "console", Secret: clientSecret, Redirect: h.url + "/console/login/return"}
		c.Choice = false
		c.Begin = func(ctx context.Context, _ string, a identity.Attempt) (string, error) {
			return verifier.Begin(ctx, client, a)
		}
		c.Finish = func(ctx context.Context, _ string, a identity.Attempt, code string) (identity.Identity, error) {
			return verifier.Finish(ctx, client, a, code)
		}
	})
	return h, p
}

func withProvider(text string, p *provider) string {
	return strings.ReplaceAll(text, "http://127.0.0.1:1", p.url)
}

// loginAt returns the URL that begins a login at the provider.
func loginAt(p *provider, to string) string {
	return "/console/login/at?issuer=" + url.QueryEscape(p.url) + "&to=" + url.QueryEscape(to)
}

func TestProviderLoginReturnsToDestination(t *testing.T) {
	t.Parallel()
	h, p := setupProvider(t)
	id := h.submit(t, "/refunds", "").ID
	p.set("bo@example.com", nil)
	bo := h.visitor(t)
	page := bo.get("/console/t/" + id)
	require.Contains(t, page.body, "Log in with "+strings.TrimPrefix(p.url, "http://"))
	got := bo.get(loginAt(p, "/console/t/"+id))
	require.Equal(t, "/console/t/"+id, got.url)
	require.Contains(t, got.body, "<span>bo</span>")
	require.Equal(t, 1, p.verifierNeeded, "the code was exchanged with its verifier")
	require.Contains(t, strings.Join(h.serviceEvents(t, "person/bo"), "\n"), "session.opened")

	// The account is given to another person, so the session ends with the next request.
	h.reload(t, withProvider(strings.Replace(configuration, "bo@example.com", "bo@elsewhere.example", 1), p))
	require.Contains(t, bo.get("/console/").body, "<h1>Log in</h1>")
}

func TestInvalidLoginIsRefusedAndAudited(t *testing.T) {
	t.Parallel()
	h, p := setupProvider(t)
	for _, test := range []struct {
		what, email string
		changed     map[string]any
		status      int
	}{
		{"nobody has this account", "eve@example.com", nil, http.StatusForbidden},
		{"the address is not verified", "bo@example.com", map[string]any{"email_verified": false}, http.StatusForbidden},
		{"another login's nonce", "bo@example.com", map[string]any{"nonce": "of another one"}, http.StatusBadGateway},
		{"no nonce", "bo@example.com", map[string]any{"nonce": ""}, http.StatusBadGateway},
		{"a token for the API", "bo@example.com", map[string]any{"aud": "countersign"}, http.StatusBadGateway},
		{"another issuer", "bo@example.com", map[string]any{"iss": "https://evil.example"}, http.StatusBadGateway},
		{"expired", "bo@example.com", map[string]any{"exp": realTime().Add(-time.Hour).Unix()}, http.StatusBadGateway},
	} {
		p.set(test.email, test.changed)
		g := h.visitor(t)
		require.Equal(t, test.status, g.get(loginAt(p, "/console/")).status, test.what)
		require.Contains(t, g.get("/console/").body, "<h1>Log in</h1>", test.what)
	}
	require.Len(t, h.serviceEvents(t, "console/logins"), 7)
}

func TestRefusedLoginNamesItsCause(t *testing.T) {
	t.Parallel()
	h, p := setupProvider(t)
	for cause, changed := range map[string]map[string]any{
		"email_verified": {"email_verified": nil},
		"expired":        {"exp": realTime().Add(-time.Hour).Unix()},
	} {
		p.set("bo@example.com", changed)
		page := h.visitor(t).get(loginAt(p, "/console/")).body
		require.Contains(t, page, cause)
		require.NotContains(t, page, "under people")
	}
	p.set("eve@example.com", map[string]any{"sub": "user-4711"})
	require.Contains(t, h.visitor(t).get(loginAt(p, "/console/")).body, "Its subject is user-4711")
}

func TestLoginWorksOnceInItsOwnBrowser(t *testing.T) {
	t.Parallel()
	h, p := setupProvider(t)
	p.set("bo@example.com", nil)
	bo, victim := h.visitor(t), h.visitor(t)
	bo.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	to := bo.get(loginAt(p, "/console/")).header.Get("Location")
	back := bo.get(to).header.Get("Location")
	require.Contains(t, back, "/console/login/return?code=")

	// A victim opens the return URL of another person's login.
	require.Equal(t, http.StatusBadRequest, victim.get(back).status)
	require.Contains(t, victim.get("/console/").body, "<h1>Log in</h1>")

	require.Equal(t, http.StatusSeeOther, bo.get(back).status)
	require.Equal(t, http.StatusBadRequest, bo.get(back).status, "a second time")
}

func TestLoginsFromTwoTabsAreIndependent(t *testing.T) {
	t.Parallel()
	h, p := setupProvider(t)
	p.set("bo@example.com", nil)
	bo := h.visitor(t)
	follow := bo.http.CheckRedirect
	bo.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	var back []string
	search := "/console/you?text=" + url.QueryEscape(strings.Repeat("возврат ", 25))
	for _, to := range []string{"/console/you", search} {
		back = append(back, bo.get(bo.get(loginAt(p, to)).header.Get("Location")).header.Get("Location"))
	}
	bo.http.CheckRedirect = follow
	require.Equal(t, "/console/you", bo.get(back[0]).url)
	require.Equal(t, search, bo.get(back[1]).url, "all of it")
}
