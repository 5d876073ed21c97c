package egress_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

func TestSlackProxyResolvesTheName(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	require.NoError(t, err)
	proxy := forward(t, server.Listener.Addr().String(), "200 OK")
	plain, _ := egress.SlackSocket(egress.SlackSocketConfig{AllowLoopback: true, Proxy: proxy.url(""), ProxyAuthorization: egress.NewSecret(proxyPassword)})
	conn, err := plain(t.Context(), "tcp", "localhost:"+port)
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	require.Contains(t, proxy.head(), "CONNECT localhost:"+port+" ")
	require.Contains(t, proxy.head(), "Proxy-Authorization: "+proxyPassword)
}

func TestSlackProxyFailureIsADialError(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	proxy := forward(t, server.Listener.Addr().String(), "407 Proxy Authentication Required")
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, nil)
	require.NoError(t, err)
	_, err = egress.SlackClient(egress.SlackConfig{AllowLoopback: true, Proxy: proxy.url("")}).Do(req) //nolint:bodyclose // there is no response
	var failure *net.OpError
	require.ErrorAs(t, err, &failure)
	require.Equal(t, "dial", failure.Op)
	require.ErrorContains(t, err, "status 407")
}
