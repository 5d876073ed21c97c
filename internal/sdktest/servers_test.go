//go:build servers

package sdktest_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/testtools/harness"
)

// The tests with the build tag "servers" run against real servers, which scripts/ensure-servers installs.

func program(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../bin/servers/bin/" + name)
	require.NoError(t, err)
	require.FileExists(t, path, "run scripts/ensure-servers first")
	return path
}

func freePort(t *testing.T) string {
	t.Helper()
	address, err := harness.FreeAddress(t.Context())
	require.NoError(t, err)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)
	return port
}

func writeFile(t *testing.T, name string, content []byte) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

// launch runs a server until the test ends, and waits until it is ready. The server inherits no environment.
func launch(t *testing.T, name string, ready func() bool, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), name+".log")) //nolint:gosec // a file of this test
	require.NoError(t, err)
	server := &harness.Server{Name: name, Binary: program(t, name), Args: args, Env: []string{"HOME=" + t.TempDir()}, Log: log}
	require.NoError(t, server.Launch())
	t.Cleanup(func() {
		server.Kill()
		require.NoError(t, log.Close())
	})
	ctx, cancel := context.WithTimeout(t.Context(), harness.StartTimeout)
	defer cancel()
	err = harness.Until(ctx, func() (bool, error) {
		if !server.Running() {
			return false, errors.New("it has exited")
		}
		return ready(), nil
	})
	output, _ := os.ReadFile(log.Name())
	require.NoError(t, err, "start %s:\n%s", name, output)
}

// responds reports whether a GET request gets the status.
func responds(t *testing.T, address string, status int) bool {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	return resp.Body.Close() == nil && resp.StatusCode == status
}

// forward returns a handler that passes requests to a server unchanged, with their Host header.
func forward(t *testing.T, server string, transport http.RoundTripper) *httputil.ReverseProxy {
	t.Helper()
	target, err := url.Parse(server)
	require.NoError(t, err)
	return &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = target.Scheme, target.Host },
		Transport: transport, FlushInterval: -1,
	}
}

// newRelay returns an upstream, not yet started, that passes requests to a real server and records the writes. With
// "lost" in its path, a write reaches the server but its response is lost. With "tampered", a header is changed.
func newRelay(t *testing.T, server string, transport http.RoundTripper) *upstream {
	t.Helper()
	u, proxy := &upstream{}, forward(t, server, transport)
	u.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			proxy.ServeHTTP(w, r)
			return
		}
		u.mu.Lock()
		u.requests = append(u.requests, received{target: r.RequestURI, header: r.Header.Clone()})
		u.mu.Unlock()
		switch {
		case strings.Contains(r.URL.Path, "lost"):
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		case strings.Contains(r.URL.Path, "tampered"):
			r.Header.Set("Content-Type", "text/tampered")
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(u.Close)
	return u
}

// serveRecipe starts or restarts the binary with one recipe's upstream, in front of the relay. Reads are allowed.
// settings are lines to add to the upstream.
func (g *gate) serveRecipe(t *testing.T, preset, name string, settings ...string) {
	t.Helper()
	head, _, _ := strings.Cut(strings.ReplaceAll(configuration, "ADDRESS", g.server.Addr), "callers:\n")
	text := head + `callers:
  - {name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [` + name + `]}
rules:
  - {name: reads, match: {methods: [GET, HEAD]}, action: allow}
  - {name: allowed, match: {when: 'path.contains("allowed")'}, action: allow}
  - {name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}
upstreams:
` + origin.ReplaceAllString(recipe(t, preset, "yaml"), g.upstream.URL) + "  " + strings.Join(settings, "\n  ") + "\n"
	if g.server.Running() {
		require.NoError(t, g.server.Drain(t.Context()))
	}
	require.NoError(t, os.WriteFile(g.config, []byte(text), 0o600))
	if err := g.server.Start(t.Context()); err != nil {
		log, _ := os.ReadFile(g.server.Log.Name())
		require.NoError(t, err, "%s", log)
	}
}
