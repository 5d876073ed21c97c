package upstreamauth_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

// mint responds with a new token each time. It lasts an hour.
func mint() http.HandlerFunc {
	var n atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) {
		respond(http.StatusOK, fmt.Sprintf(`{"access_token": "minted-%d", "expires_in": 3600}`, n.Add(1)))(w, r)
	}
}

func oauth2(service *mock, more string) string {
	return fmt.Sprintf(`oauth2: {token_url: "%s/token", client_id: gate, client_secret: env:KEY%s}`, service.URL, more)
}

func TestOAuth2(t *testing.T) {
	t.Parallel()
	service := serve(t, mint())
	g := newGate(t, oauth2(service, ", scopes: [write, read], params: {audience: crm}"), secret)
	require.Equal(t, "Bearer minted-1", g.get("/a", "minted-1").Header.Get("Authorization"))
	require.Equal(t, url.Values{"grant_type": {"client_credentials"}, "scope": {"read write"}, "audience": {"crm"}}, service.last().form())
	id, password, _ := service.last().BasicAuth()
	require.Equal(t, []string{"gate", url.QueryEscape(secret)}, []string{id, password})

	newGate(t, oauth2(service, ", client_auth: body"), secret).get("/a")
	require.Equal(t, secret, service.last().form().Get("client_secret"))
	require.Empty(t, service.last().Header.Get("Authorization"))
}

func TestTokenIsReplaced(t *testing.T) {
	t.Parallel()
	service := serve(t, mint())
	g := newGate(t, oauth2(service, ""), secret)
	used := func(path string) string {
		return strings.TrimPrefix(g.get(path).Header.Get("Authorization"), "Bearer ")
	}
	require.Equal(t, "minted-1", used("/401"))
	require.Equal(t, "minted-2", used("/a"), "after a 401")
	require.Len(t, g.upstream.requests(), 2, "the rejected call is not resent")
	g.elapsed.Add(int64(time.Minute))
	require.Equal(t, "minted-2", used("/403"))
	require.Equal(t, "minted-3", used("/403"), "after a 403")
	require.Equal(t, "minted-3", used("/a"), "a 403 does not drop a new token")
	g.config = load(t, g.upstream.URL, oauth2(service, ""), "rotated")
	require.Equal(t, "minted-4", used("/a"), "after the secret was rotated")
	g.elapsed.Add(int64(58*time.Minute + 30*time.Second))
	require.Equal(t, "minted-5", used("/a"), "shortly before it expires")
}

func TestConcurrentCallsShareOneTokenRequest(t *testing.T) {
	t.Parallel()
	service := serve(t, mint())
	g := newGate(t, oauth2(service, ""), secret)
	errs := make([]error, 20)
	var calls sync.WaitGroup
	for i := range errs {
		calls.Go(func() { _, errs[i] = g.signIn() })
	}
	calls.Wait()
	require.Equal(t, make([]error, 20), errs)
	require.Len(t, service.requests(), 1)
}

func TestTokenServiceFailures(t *testing.T) {
	t.Parallel()
	elsewhere := serve(t, mint())
	for want, handler := range map[string]http.HandlerFunc{
		"status 401 invalid_client wrong secret [redacted]": respond(401, `{"error": "invalid_client", "error_description": "wrong secret `+secret+`"}`),
		"status 503":                 respond(503, "<html>"+secret),
		"missing access_token":       respond(200, `{}`),
		"no token that can be sent":  respond(200, `{"access_token": "a\r\nb"}`),
		"response is too large":      respond(200, `{"access_token": "`+strings.Repeat("a", 300<<10)+`"}`),
		"redirects are not followed": http.RedirectHandler(elsewhere.URL, http.StatusTemporaryRedirect).ServeHTTP,
	} {
		service := serve(t, handler)
		_, err := newGate(t, oauth2(service, ""), secret).signIn()
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), secret)
		require.Len(t, service.requests(), 1, "no retry")
	}
	require.Empty(t, elsewhere.requests())
}

func TestTokenClientsReachOnlyTheirService(t *testing.T) {
	t.Parallel()
	service, other := serve(t, mint()), serve(t, mint())
	address, err := url.Parse(service.URL)
	require.NoError(t, err)
	executor := newGate(t, oauth2(service, ""), secret).executor
	for _, client := range []*http.Client{executor.TokenClient(egress.Upstream{}, address), executor.MetadataClient(address)} {
		_, err := client.Get(other.URL) //nolint:bodyclose,noctx // there is no response
		require.ErrorIs(t, err, egress.ErrBlocked)
	}
	require.Empty(t, other.requests())
}

func TestTokenRequestUsesTheUpstreamsProxy(t *testing.T) {
	t.Parallel()
	service, proxy := serve(t, mint()), serve(t, respond(http.StatusForbidden, ""))
	address, err := url.Parse(proxy.URL)
	require.NoError(t, err)
	g := newGate(t, oauth2(service, ""), secret)
	_, err = g.source.Get(t.Context(), g.config, egress.Upstream{Proxy: address})
	require.ErrorContains(t, err, "egress proxy")
	require.Equal(t, http.MethodConnect, proxy.last().Method)
	require.Empty(t, service.requests())
}

func TestBasic(t *testing.T) {
	t.Parallel()
	got := newGate(t, `basic: {username: gate, password: env:SECRET}`, "").get("/a", "Z2F0ZTp")
	username, password, _ := got.BasicAuth()
	require.Equal(t, []string{"gate", secret}, []string{username, password})

	got = newGate(t, `basic: {username: env:KEY}`, "sk_test_123").get("/sk_test_123", "sk_test_123")
	username, password, _ = got.BasicAuth()
	require.Equal(t, []string{"sk_test_123", ""}, []string{username, password})
}

func TestQuery(t *testing.T) {
	t.Parallel()
	g := newGate(t, `query: {name: api_key, value: env:SECRET}`, "")
	require.Equal(t, "/a?api_key=s3cr3t%2F%2B+value", g.get("/a", "s3cr3t").RequestURI)
	require.NoError(t, g.do(egress.Request{Method: http.MethodGet, Path: "/a", RawQuery: "z=%7e&a"}).Err)
	require.Equal(t, "z=%7e&a&api_key=s3cr3t%2F%2B+value", g.upstream.last().URL.RawQuery)
	for _, query := range []string{"api_key=mine", "a=1&API%5Fkey", "api_key%5B%5D=mine"} {
		outcome := g.do(egress.Request{Method: http.MethodGet, Path: "/a", RawQuery: query})
		require.Equal(t, egress.NotSent, outcome.Kind, query)
	}
	require.Len(t, g.upstream.requests(), 2)
}
