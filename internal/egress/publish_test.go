package egress_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
)

// closing is a body that records its Close.
type closing struct {
	io.Reader
	closed bool
}

func (c *closing) Close() error {
	c.closed = true
	return nil
}

// requireBlocked asserts that a client refuses a request with and without a body. It must close the body; see
// http.RoundTripper.
func requireBlocked(t *testing.T, client *http.Client, target string) {
	t.Helper()
	body := &closing{Reader: strings.NewReader("x")}
	for _, b := range []io.Reader{nil, body} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, target, b)
		require.NoError(t, err)
		_, err = client.Transport.RoundTrip(req) //nolint:bodyclose // there is none
		require.ErrorIs(t, err, egress.ErrBlocked, target)
	}
	require.True(t, body.closed, target)
}

func TestPublishClientReachesOnlyItsTarget(t *testing.T) {
	t.Parallel()
	trap := serveRaw(t, answer(okAnswer))
	for _, target := range []string{"http://127.0.0.1:1", "https://" + trap.addr, "http://["} {
		requireBlocked(t, egress.PublishClient(target, patience(false)), "http://"+trap.addr)
	}
	requireBlocked(t, egress.PublishClient("http://log.invalid", patience(false)), "http://log.invalid")
	require.Zero(t, trap.conns.Load())
}

func TestARequestThatIsRefusedHasItsBodyClosed(t *testing.T) {
	t.Parallel()
	requireBlocked(t, egress.NewClient(egress.ClientConfig{}), "http://127.0.0.1:1")
	requireBlocked(t, egress.LoginClient(egress.LoginConfig{}), "http://127.0.0.1:1")
	requireBlocked(t, egress.LoginClient(egress.LoginConfig{}), "https://127.0.0.1:1")
}

func TestNoClientFollowsARedirectOrAnUpgrade(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit int
		to    func(string) *http.Client
	}{
		"publish": {64 << 10, func(u string) *http.Client { return egress.PublishClient(u, patience(false)) }},
		"login": {1 << 20, func(u string) *http.Client {
			return egress.LoginClient(egress.LoginConfig{Issuers: issuers(u), AllowLoopback: onLoopback})
		}},
		"any": {8 << 20, func(string) *http.Client { return egress.NewClient(egress.ClientConfig{Policy: loopback()}) }},
	} {
		read := func(handle func(*rawServer, net.Conn, *bufio.Reader)) (int64, error) {
			u := serveRaw(t, handle).url("/").String()
			resp, err := fetch(t, c.to(u), u)
			if err != nil {
				return 0, err
			}
			defer func() { _ = resp.Body.Close() }()
			return io.Copy(io.Discard, resp.Body)
		}
		for more, want := range []error{nil, egress.ErrResponseTooLarge} {
			n, err := read(answer("HTTP/1.1 302 Found\r\nLocation: /next\r\n\r\n" + padded("", c.limit+more)))
			require.ErrorIs(t, err, want, name)
			require.EqualValues(t, c.limit, n, name)
		}
		_, err := read(answer(""))
		require.Error(t, err, name)

		closed := make(chan struct{})
		_, err = read(func(s *rawServer, conn net.Conn, r *bufio.Reader) {
			defer close(closed)
			answer("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n")(s, conn, r)
			_, _ = io.Copy(io.Discard, r)
		})
		require.ErrorContains(t, err, "server switched protocols", name)
		within(t, patience(false), func() { <-closed })
	}
}

func TestLoginClientAllowsPOSTOnlyForTokens(t *testing.T) {
	t.Parallel()
	u := receiver(t, says(200, ""), nil)
	for _, tokens := range []bool{false, true} {
		client := egress.LoginClient(egress.LoginConfig{Tokens: tokens, AllowLoopback: onLoopback})
		t.Cleanup(client.CloseIdleConnections)
		for method, want := range map[string]bool{"GET": true, "POST": tokens, "PUT": false} {
			req, err := http.NewRequestWithContext(t.Context(), method, u, nil)
			require.NoError(t, err)
			resp, err := client.Do(req)
			if err == nil {
				_ = resp.Body.Close()
			}
			require.Equal(t, want, err == nil, "%s: %v", method, err)
		}
	}
}

func TestIssuerExemptsOnlyItsOwnHostAndPort(t *testing.T) {
	t.Parallel()
	client := egress.LoginClient(egress.LoginConfig{Issuers: issuers("https://[", "https://127.0.0.1:1")})
	requireBlocked(t, client, "https://127.0.0.1:2")
	requireBlocked(t, client, "https://127.0.0.2:1")
}
