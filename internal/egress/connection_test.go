package egress_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/egress"
	"countersign/internal/egress/egresstest"
)

func TestCallUsesThePreparedConnection(t *testing.T) {
	t.Parallel()
	secure, pool := serveTLS(t)
	plain := serveRaw(t, answer(okAnswer))
	for scheme, target := range map[string]string{"http": plain.addr, "https": secure.Listener.Addr().String()} {
		proxy := forward(t, target, "200 OK")
		up := egress.Upstream{BaseURL: mustURL(scheme + "://example.com"), RootCAs: pool, Proxy: proxy.url("")}
		executor, before := newExecutor(t, egress.Policy{}), plain.effects.Load()
		over, got := executor.Connect(t.Context(), up)
		require.NoError(t, got.Err)
		require.True(t, over.Stands())
		require.Equal(t, before, plain.effects.Load(), "nothing is asked yet")
		outcome := executor.Do(t.Context(), up, egress.Request{Method: "POST", Path: "/x", Body: []byte("b"), Over: over}, nil)
		require.Equal(t, egress.Answered, outcome.Kind, "%v", outcome.Err)
		require.Equal(t, "ok", string(outcome.Body))
		require.EqualValues(t, 1, proxy.conns.Load())
		require.False(t, over.Stands(), "it was for one call")
		over.Close()
	}
}

func TestBeforeDialDoesNotRunWithoutAConnection(t *testing.T) {
	t.Parallel()
	executor := newExecutor(t, egress.Policy{})
	over, got := executor.Connect(t.Context(), egress.Upstream{BaseURL: mustURL("http://" + egresstest.Refusing(t))})
	require.Nil(t, over)
	require.Equal(t, []any{egress.NotSent, egress.ErrorConnect}, []any{got.Kind, got.ErrorClass})

	server, hangUp := hangsUpOnce(t)
	up := egress.Upstream{BaseURL: server.url("")}
	over, got = executor.Connect(t.Context(), up)
	require.NoError(t, got.Err)
	hangUp()
	require.Eventually(t, func() bool { return !over.Stands() }, 10*time.Second, time.Millisecond)
	server.stop()
	outcome := executor.Do(t.Context(), up, egress.Request{Method: "POST", Path: "/", Over: over}, func(*http.Request) error {
		t.Error("the door was asked")
		return nil
	})
	require.Equal(t, []any{egress.NotSent, egress.ErrorConnect}, []any{outcome.Kind, outcome.ErrorClass})
}

func TestConnectDetectsARejectedClientCertificate(t *testing.T) {
	t.Parallel()
	ours, others := newAuthority(t, "ours"), newAuthority(t, "others")
	address := secured(t, &tls.Config{
		Certificates: []tls.Certificate{ours.issue(t, "server", nil)}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ours.pool(),
		MinVersion: tls.VersionTLS13,
	})
	up := egress.Upstream{BaseURL: mustURL(address), RootCAs: ours.pool(), ClientCertificates: []tls.Certificate{others.issue(t, "stranger", nil)}}
	executor := newExecutor(t, egress.Policy{})
	executor.SetCertificateWait(time.Hour) // the server's alert or session ticket ends the wait
	over, got := executor.Connect(t.Context(), up)
	require.Nil(t, over)
	require.Equal(t, []any{egress.NotSent, egress.ErrorTLS}, []any{got.Kind, got.ErrorClass}, "%v", got.Err)

	up.ClientCertificates = []tls.Certificate{ours.issue(t, "countersign", nil)}
	over, got = executor.Connect(t.Context(), up)
	require.NoError(t, got.Err)
	over.Close()
}

// Up to TLS 1.2, the handshake ends after the server has checked our certificate. In TLS 1.3, a session ticket shows
// that it has.
func TestConnectDoesNotWaitOnceTheCertificateIsAccepted(t *testing.T) {
	t.Parallel()
	ours := newAuthority(t, "ours")
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		address := secured(t, &tls.Config{
			Certificates: []tls.Certificate{ours.issue(t, "server", nil)}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ours.pool(),
			MinVersion: version, MaxVersion: version,
		})
		up := egress.Upstream{BaseURL: mustURL(address), RootCAs: ours.pool(), ClientCertificates: []tls.Certificate{ours.issue(t, "countersign", nil)}}
		executor := newExecutor(t, egress.Policy{})
		executor.SetCertificateWait(time.Hour) // any wait outlasts ctx
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		over, got := executor.Connect(ctx, up)
		require.NoError(t, errors.Join(got.Err, ctx.Err()), tls.VersionName(version))
		cancel()
		outcome := executor.Do(t.Context(), up, egress.Request{Method: "POST", Path: "/", Over: over}, nil)
		require.Equal(t, "countersign", string(outcome.Body), "%v", outcome.Err)
	}
}

func TestConnectionClosedDuringBeforeDialIsReplaced(t *testing.T) {
	t.Parallel()
	server, hangUp := hangsUpOnce(t)
	up := egress.Upstream{BaseURL: server.url("")}
	executor := newExecutor(t, egress.Policy{})
	over, got := executor.Connect(t.Context(), up)
	require.NoError(t, got.Err)
	outcome := executor.Do(t.Context(), up, egress.Request{Method: "POST", Path: "/", Over: over}, func(*http.Request) error {
		hangUp()
		require.Eventually(t, func() bool { return !over.Stands() }, 10*time.Second, time.Millisecond)
		return nil
	})
	require.Equal(t, egress.Answered, outcome.Kind, "%v", outcome.Err)
	require.EqualValues(t, 1, server.effects.Load())
}

// hangsUpOnce closes its first connection on request, and responds on the others.
func hangsUpOnce(t *testing.T) (server *rawServer, hangUp func()) {
	t.Helper()
	over := make(chan struct{})
	server = serveRaw(t, func(s *rawServer, conn net.Conn, r *bufio.Reader) {
		if s.conns.Load() == 1 {
			<-over
			return
		}
		answer(okAnswer)(s, conn, r)
	})
	return server, func() { close(over) }
}
