//go:build packages

package sdktest_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
)

// The tests with the build tag "packages" use the installed packages of sdk/. scripts/test-packages installs them.

const (
	packageSecret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	// paidBody has spaces and an integer that JavaScript rounds, so only the exact bytes equal it.
	paidBody     = "{ \"id\": 9007199254740993, \"to\": \"Zoë\" }\n"
	binaryBody   = "\xff\x00\xfe"
	declinedBody = `{"error": "card declined"}`
)

const packageConfiguration = `
server: {listen: "%[1]s", public_url: "http://%[1]s", max_body: 2MiB}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
people: [{name: ana, email: ana@example.com}, {name: bo, key_sha256: env:APPROVER_HASH}]
operators: [bo]
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [billing], %[3]s}]
upstreams: [{name: billing, base_url: "%[2]s", max_response: 2MiB}]
rules:
  - {name: denied, match: {when: 'path.endsWith("test_denied")'}, action: deny, reason: it is always denied}
  - name: expired
    match: {when: 'path.endsWith("test_expired")'}
    expires_in: 2s
    stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]
  - {name: allowed, match: {when: 'path.contains("/allowed/")'}, action: allow}
  - {name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}
`

// packageGate is a gate whose upstream responds as the end of the path says. bo approves, and is its operator.
type packageGate struct {
	*gate
	bo    *client.Client
	mu    sync.Mutex
	calls map[string][]string // the bodies that the upstream got, by path
}

// newPackageGate starts a gate. callerSettings are further fields of its caller.
func newPackageGate(tb testing.TB, callerSettings string) *packageGate {
	tb.Helper()
	g := &packageGate{gate: newGate(tb), calls: map[string][]string{}}
	billing := httptest.NewServer(g)
	tb.Cleanup(billing.Close)
	g.server.Env = append(g.server.Env, "CALLBACK_SECRET="+packageSecret)
	g.restart(tb, fmt.Sprintf(packageConfiguration, g.server.Addr, billing.URL, callerSettings))
	var err error
	g.bo, err = client.New(client.Config{BaseURL: g.url, Key: client.Secret(g.approverKey)})
	require.NoError(tb, err)
	return g
}

func (g *packageGate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "application/json")
	if path.Base(r.URL.Path) == "echo" {
		_, _ = io.Copy(w, bytes.NewReader(body))
		return
	}
	g.mu.Lock()
	g.calls[r.URL.Path] = append(g.calls[r.URL.Path], string(body))
	g.mu.Unlock()
	switch path.Base(r.URL.Path) {
	case "test_failed":
		w.WriteHeader(http.StatusUnprocessableEntity)
		_, _ = io.WriteString(w, declinedBody)
	case "test_failed_in_doubt":
		w.WriteHeader(http.StatusBadGateway)
	case "test_outcome_unknown":
		panic(http.ErrAbortHandler)
	case "empty":
		w.WriteHeader(http.StatusNoContent)
	case "binary":
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = io.WriteString(w, binaryBody)
	case "huge":
		_, _ = io.WriteString(w, `"`+strings.Repeat("a", 3<<20)+`"`)
	default:
		w.Header().Set("Location", "/refunds/1")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, paidBody)
	}
}

func (g *packageGate) received(path string) []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.calls[path]
}

// network is a proxy in front of the gate. It responds with 502 while the gate is away.
type network struct {
	*httptest.Server
	proxy *httputil.ReverseProxy
	mu    sync.Mutex
	flaky bool
	seen  map[string]int // by method and target
}

func newNetwork(t *testing.T, gateURL string) *network {
	t.Helper()
	target, err := url.Parse(gateURL)
	require.NoError(t, err)
	n := &network{proxy: httputil.NewSingleHostReverseProxy(target), seen: map[string]int{}}
	n.proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	n.Server = httptest.NewServer(n)
	t.Cleanup(n.Close)
	return n
}

// becomeFlaky makes the first four attempts of each request fail, each in its own way.
func (n *network) becomeFlaky() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.flaky = true
}

// attempts counts the requests whose method and target contain a text.
func (n *network) attempts(text string) (count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for request, attempts := range n.seen {
		if strings.Contains(request, text) {
			count += attempts
		}
	}
	return count
}

func (n *network) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	n.seen[r.Method+" "+r.RequestURI]++
	attempt, flaky := n.seen[r.Method+" "+r.RequestURI], n.flaky
	n.mu.Unlock()
	if !flaky || attempt > 4 {
		n.proxy.ServeHTTP(w, r)
		return
	}
	if attempt == 1 {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	whole := httptest.NewRecorder()
	n.proxy.ServeHTTP(whole, r) // the gate acts, and its response is lost
	switch attempt {
	case 2:
		http.Error(w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
		return
	case 3:
		for name, values := range whole.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(whole.Code)
		_, _ = w.Write(whole.Body.Bytes()[:whole.Body.Len()/2])
		_ = http.NewResponseController(w).Flush()
	}
	panic(http.ErrAbortHandler)
}
