package dial_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/dial"
	"countersign/internal/egress"
)

// The addresses here are reserved for documentation (RFC 5737).
func TestConnectionsBeyondLoopbackAreOnlyRecorded(t *testing.T) {
	t.Parallel()
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Now: func() time.Time { return time.Time{} }})
	require.NoError(t, err)
	call := func(base string, proxy *url.URL) error {
		up := egress.Upstream{BaseURL: &url.URL{Scheme: "http", Host: base}, Proxy: proxy}
		return executor.Do(t.Context(), up, egress.Request{Method: http.MethodGet, Path: "/"}, nil).Err
	}
	require.ErrorIs(t, call("192.0.2.1", nil), dial.ErrBeyondLoopback, "the guard allows this upstream")
	require.ErrorIs(t, call("127.0.0.1", &url.URL{Scheme: "http", Host: "192.0.2.2:3128"}), dial.ErrBeyondLoopback)

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://192.0.2.3", nil)
	require.NoError(t, err)
	_, err = http.DefaultClient.Do(request) //nolint:bodyclose // there is no response
	require.ErrorIs(t, err, dial.ErrBeyondLoopback)

	_, err = net.DefaultResolver.LookupHost(t.Context(), "upstream.invalid")
	require.ErrorContains(t, err, dial.ErrBeyondLoopback.Error())

	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	require.NoError(t, call(server.Listener.Addr().String(), nil))
	require.Equal(t, []string{"192.0.2.1:80", "192.0.2.2:3128", "192.0.2.3:80", "dns"}, dial.Refused())
}
