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

	"countersign/test/harness"
)

// The tests with the build tag "servers" run against real servers, which scripts/ensure-servers installs.

// program returns the path of a real program. It refuses if the program could reach anything but this machine, because
// some look for updates or for a cloud's metadata service.
func program(t *testing.T, name string) string {
	t.Helper()
	interfaces, err := net.Interfaces()
	require.NoError(t, err)
	for _, i := range interfaces {
		require.False(t, i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0, "%s is up; run these tests with scripts/test-servers", i.Name)
	}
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

// offline returns the environment of a real program: a new home, and no update checks, telemetry or metadata lookups.
func offline(t *testing.T) []string {
	t.Helper()
	return []string{
		"HOME=" + t.TempDir(), "USER=tester", "PATH=" + filepath.Dir(program(t, "git")) + ":/usr/bin:/bin", "LANG=C.UTF-8", "DO_NOT_TRACK=1",
		"AWS_EC2_METADATA_DISABLED=true", "CHECKPOINT_DISABLE=1", "GH_NO_UPDATE_NOTIFIER=1", "GH_NO_EXTENSION_UPDATE_NOTIFIER=1", "GH_TELEMETRY=false",
		"GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0",
	}
}

// launch runs a server until the test ends, and waits until it is ready. The server inherits no environment.
func launch(t *testing.T, name string, ready func() bool, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), name+".log")) //nolint:gosec // a file of this test
	require.NoError(t, err)
	server := &harness.Server{Name: name, Binary: program(t, name), Args: args, Env: offline(t), Log: log}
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
