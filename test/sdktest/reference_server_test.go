package sdktest_test

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/test/harness"
)

const mcpPackages = "../../scripts/sdks/node_modules/@modelcontextprotocol/"

// referenceServer is MCP's reference server, which needs a session and responds with server-sent events. A proxy in
// front of it requires the upstream's credential and records the tool calls.
type referenceServer struct {
	url string

	mu    sync.Mutex
	calls []string
	edit  *strings.Replacer // applied to lists of tools; may be nil
}

func startReferenceServer(t *testing.T) *referenceServer {
	t.Helper()
	address, err := harness.FreeAddress(t.Context())
	require.NoError(t, err)
	const program = mcpPackages + "server-everything/dist/index.js"
	require.FileExists(t, program, "run scripts/ensure-sdks first")
	node := exec.CommandContext(t.Context(), "node", program, "streamableHttp")
	node.Env = []string{"PATH=" + os.Getenv("PATH"), "PORT=" + strings.TrimPrefix(address, "127.0.0.1:")}
	require.NoError(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() }) // the test's context has killed it
	dbtest.Eventually(t, "the reference server listens", func() bool {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	})
	s := &referenceServer{}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.Transport = &http.Transport{DisableKeepAlives: true} // Node.js closes an idle connection after 5 s, also as a call reuses it
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, proxy) }))
	t.Cleanup(front.Close)
	s.url = front.URL + "/mcp"
	return s
}

func (s *referenceServer) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if r.Header.Get("Authorization") != upstreamSecret {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	s.mu.Lock()
	if bytes.Contains(body, []byte(`"tools/call"`)) {
		s.calls = append(s.calls, string(body))
	}
	edit := s.edit
	s.mu.Unlock()
	if edit == nil || !bytes.Contains(body, []byte(`"tools/list"`)) {
		next.ServeHTTP(w, r)
		return
	}
	listed := httptest.NewRecorder()
	next.ServeHTTP(listed, r)
	w.Header().Set("Content-Type", listed.Header().Get("Content-Type"))
	_, _ = edit.WriteString(w, listed.Body.String())
}

// redefine changes a text in the definitions of the tools.
func (s *referenceServer) redefine(from, to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.edit = strings.NewReplacer(from, to)
}

// received counts the tool calls that contain a text.
func (s *referenceServer) received(text string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, call := range s.calls {
		if strings.Contains(call, text) {
			n++
		}
	}
	return n
}

// serveWith starts the binary with the given callers' upstreams, rules and upstreams.
func (g *gate) serveWith(t *testing.T, sections string) {
	t.Helper()
	common, _, _ := strings.Cut(configuration, "callers:")
	g.restart(t, strings.ReplaceAll(common, "ADDRESS", g.server.Addr)+sections)
}
