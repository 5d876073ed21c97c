package egress_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

func TestPooledConnections(t *testing.T) {
	t.Parallel()
	const parallel = 5
	var dropped atomic.Int32
	var arrived sync.WaitGroup
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/drop":
			dropped.Add(1)
			panic(http.ErrAbortHandler)
		case "/parallel":
			arrived.Done()
			arrived.Wait()
		}
		_, _ = io.WriteString(w, r.RemoteAddr) //nolint:gosec // a test server
	}))
	t.Cleanup(server.Close)
	base, err := url.Parse(server.URL)
	require.NoError(t, err)
	transport, ok := server.Client().Transport.(*http.Transport)
	require.True(t, ok)
	up := egress.Upstream{Name: "billing", BaseURL: base, RootCAs: transport.TLSClientConfig.RootCAs}
	executor := newExecutor(t, egress.Policy{})
	do := func(up egress.Upstream, method, path string, reuse bool) egress.Outcome {
		return executor.Do(t.Context(), up, egress.Request{Method: method, Path: path, Reuse: reuse}, nil)
	}

	// net/http drops a connection whose writer is 50 ms late, so no single call is certain to reuse one.
	const reads = 10
	pooled := map[string]bool{}
	for range reads {
		got := do(up, "GET", "/", true)
		require.NoError(t, got.Err)
		pooled[string(got.Body)] = true
	}
	require.Less(t, len(pooled), reads/2, "reads share client ports")
	require.NotContains(t, pooled, string(do(up, "GET", "/", false).Body), "a ticket has its own connection")
	require.NotContains(t, pooled, string(do(up, "POST", "/", true).Body), "only GET and HEAD are pooled")

	untrusted := up
	untrusted.RootCAs = nil
	got := do(untrusted, "GET", "/", true)
	require.Equal(t, egress.NotSent, got.Kind, "other TLS settings get no old connection")
	require.Equal(t, egress.ErrorTLS, got.ErrorClass)

	arrived.Add(parallel)
	var calls sync.WaitGroup
	for range parallel {
		calls.Go(func() { assert.NoError(t, do(up, "GET", "/parallel", true).Err) })
	}
	calls.Wait()
	got = do(up, "GET", "/drop", true)
	require.Equal(t, egress.Unknown, got.Kind)
	require.Equal(t, egress.ErrorReset, got.ErrorClass)
	require.EqualValues(t, 2, dropped.Load(), "however many connections are idle")
}
