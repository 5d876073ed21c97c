package upstreamauth_test

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
	"countersign/jobs/upstream/upstreamauth"
	"countersign/policy"
)

const secret = "s3cr3t/+ value"

var rsaKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return key
})

func rsaPEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(rsaKey())}))
}

// request is a request that a mock received.
type request struct {
	*http.Request
	body string
}

func (r request) form() url.Values {
	form, _ := url.ParseQuery(r.body)
	return form
}

// mock is a server on loopback that records its requests.
type mock struct {
	*httptest.Server
	mu   sync.Mutex
	seen []request
}

func serve(t *testing.T, handler http.HandlerFunc) *mock {
	t.Helper()
	m := &mock{}
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		m.mu.Lock()
		m.seen = append(m.seen, request{r, string(body)})
		m.mu.Unlock()
		r.Body = io.NopCloser(bytes.NewReader(body))
		handler(w, r)
	}))
	t.Cleanup(m.Close)
	return m
}

func (m *mock) requests() []request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.seen)
}

func (m *mock) last() request {
	all := m.requests()
	return all[len(all)-1]
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body) //nolint:gosec // a test server
	}
}

// echo responds with the request's URI and headers. The path /401 or /403 sets the status.
func echo(w http.ResponseWriter, r *http.Request) {
	if status, ok := map[string]int{"/401": 401, "/403": 403}[r.URL.Path]; ok {
		w.WriteHeader(status)
	}
	_, _ = fmt.Fprint(w, r.RequestURI, r.Header) //nolint:gosec // a mock
}

// gate makes calls to one upstream, as the execute worker does.
type gate struct {
	t        *testing.T
	upstream *mock
	config   policy.Upstream
	executor *egress.Executor
	source   *upstreamauth.Source
	elapsed  atomic.Int64 // added to the clock
}

// newGate configures an echoing upstream with the auth block. env:SECRET is secret, and env:KEY is key.
func newGate(t *testing.T, auth, key string) *gate {
	t.Helper()
	g := &gate{t: t, upstream: serve(t, echo)}
	g.config = load(t, g.upstream.URL, auth, key)
	now := func() time.Time { return time.Now().Add(time.Duration(g.elapsed.Load())) } //nolint:forbidigo // the libraries use the real clock
	var err error
	g.executor, err = egress.NewExecutor(egress.ExecutorConfig{Now: now})
	require.NoError(t, err)
	g.source = upstreamauth.New(g.executor, now)
	return g
}

func load(t *testing.T, base, auth, key string) policy.Upstream {
	t.Helper()
	text := fmt.Sprintf(`
callers: [{name: bot, key_sha256: %s, upstreams: [api]}]
upstreams: [{name: api, base_url: %q, auth: {%s}}]
rules: [{name: all, match: {upstream: api}, action: allow}]
`, strings.Repeat("ab", 32), base, auth)
	config, err := policy.Parse("config.yaml", []byte(text), func(name string) string { return map[string]string{"SECRET": secret, "KEY": key}[name] })
	require.NoError(t, err)
	return config.Upstreams[0]
}

func (g *gate) signIn() (egress.Authenticator, error) {
	return g.source.Get(g.t.Context(), g.config, egress.Upstream{})
}

func (g *gate) do(r egress.Request) egress.Outcome {
	g.t.Helper()
	auth, err := g.signIn()
	require.NoError(g.t, err)
	up := egress.Upstream{BaseURL: g.config.BaseURL, Auth: auth, ObjectStore: upstreamauth.ObjectStore(g.config.Auth)}
	return g.executor.Do(g.t.Context(), up, r, nil)
}

// get makes a call and returns the request that the upstream received. The hidden texts must not be in the response.
func (g *gate) get(path string, hidden ...string) request {
	g.t.Helper()
	outcome := g.do(egress.Request{Method: http.MethodGet, Path: path})
	require.NoError(g.t, outcome.Err)
	require.True(g.t, outcome.Scrubbed)
	for _, text := range hidden {
		require.NotContains(g.t, string(outcome.Body), text)
	}
	return g.upstream.last()
}
