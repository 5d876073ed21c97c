package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// pipe returns a connection whose peer has sent some bytes and closed it.
func pipe(t *testing.T, said string) net.Conn {
	t.Helper()
	ours, theirs := net.Pipe()
	t.Cleanup(func() { _ = ours.Close() })
	go func() {
		_, _ = io.Copy(theirs, strings.NewReader(said))
		_ = theirs.Close()
	}()
	return ours
}

func TestAnExchangeDialsOnceAndWritesNothingOnceItIsSealed(t *testing.T) {
	t.Parallel()
	x := &exchange{ready: watchIdle(pipe(t, "x"), func() time.Time { return time.Time{} })}
	conn, err := x.dial(t.Context(), "tcp", "", false)
	require.NoError(t, err)
	_, err = x.dial(t.Context(), "tcp", "", false)
	require.ErrorIs(t, err, errSecondDial)
	require.True(t, x.seal())
	n, err := conn.Write([]byte("POST"))
	require.ErrorIs(t, err, errSealed)
	require.Zero(t, n)
}

func TestIdleConnectionExpiresAndKeepsWhatItReadAhead(t *testing.T) {
	t.Parallel()
	for _, said := range []string{"", "early"} {
		var at time.Time
		conn := watchIdle(pipe(t, said), func() time.Time { return at })
		got, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Equal(t, said, string(got))
		at = at.Add(2*time.Second - 1)
		require.Equal(t, said != "", conn.usable())
		at = at.Add(1)
		require.False(t, conn.usable())
	}
}

func TestEachFailureHasItsClass(t *testing.T) {
	t.Parallel()
	alert := func(a tls.AlertError) error { return &net.OpError{Op: "remote error", Err: a} }
	for class, errs := range map[string][]error{
		ErrorTLS: {
			&handshakeError{io.EOF}, &tls.CertificateVerificationError{},
			tls.RecordHeaderError{},
			alert(42), alert(43), alert(44), alert(45), alert(46), alert(48), alert(116),
		},
		ErrorProtocol: {alert(47), &net.OpError{Op: "local error", Err: tls.AlertError(42)}},
		ErrorTimeout:  {os.ErrDeadlineExceeded, &handshakeError{os.ErrDeadlineExceeded}, errors.Join(alert(47), context.DeadlineExceeded)},
		ErrorCanceled: {&proxyError{context.Canceled}},
		ErrorConnect:  {errTargetUnreached},
		ErrorReset:    {errSealed},
	} {
		for i, err := range errs {
			require.Equal(t, class, failureClass(err), i)
		}
	}
}

func TestWithCauseAddsTheContextErrorOnce(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	require.EqualError(t, withCause(ctx, io.EOF), "EOF")
	cancel()
	require.EqualError(t, withCause(ctx, io.EOF), "context canceled: EOF")
	require.EqualError(t, withCause(ctx, context.Canceled), "context canceled")
}

func TestAProxyIsBlamedForATimeoutOnlyWhileItIsWaitedFor(t *testing.T) {
	t.Parallel()
	var w tunnelWatch
	through := watchTunnel(w.attach(t.Context()))
	require.EqualError(t, w.blame(w.blame(os.ErrDeadlineExceeded)), "egress proxy: i/o timeout")
	require.EqualError(t, w.blame(io.EOF), "EOF")
	through()
	watchTunnel(t.Context())()
	require.EqualError(t, w.blame(os.ErrDeadlineExceeded), "i/o timeout")
}

func TestDialRefusesAnUnparsableAddress(t *testing.T) {
	t.Parallel()
	g := newUpstreamGuard(Policy{})
	require.ErrorContains(t, errors.Unwrap(g.control("tcp4", "nowhere")), "parse address")
	require.NoError(t, g.control("tcp6", "[::1]:1"))
	_, err := g.targets(t.Context(), "nowhere")
	require.ErrorContains(t, err, "split")
	_, err = g.targets(t.Context(), "127.0.0.1:http")
	require.ErrorContains(t, errors.Unwrap(err), "parse address")
	require.ErrorContains(t, g.connect(pipe(t, ""), "a.example:443"), "egress proxy: ask for a tunnel")
}

func TestIsSlackHost(t *testing.T) {
	t.Parallel()
	client, _ := SlackClient(SlackConfig{}).Transport.(*guardedTransport)
	for host, want := range map[string]bool{"slack.com": true, "wss.slack-gov.com": true, "notslack.com": false, "slack.com.example": false} {
		require.Equal(t, want, isSlackHost(host), host)
		require.Equal(t, want, client.check(&http.Request{URL: &url.URL{Scheme: "https", Host: host}}) == nil, host)
	}
}

func TestStreamReportsHowTheUnrecordedRestEnded(t *testing.T) {
	t.Parallel()
	stream := func(w io.Writer, rest string, end error) error {
		s := startStream(t.Context(), scrubbing("abcdefghijkl"), func() io.Writer { return w }, func() {})
		s.end(nil, io.MultiReader(strings.NewReader(rest), iotest.ErrReader(end)))
		return s.Wait()
	}
	for _, c := range []struct {
		rest, want string
		end, err   error
	}{
		{"-", "-", io.EOF, nil},
		{"a", "a", io.EOF, nil},
		{"abcdefgh", "abcdefgh", io.EOF, nil},
		{"abcdefgh", "[redacted]", io.ErrUnexpectedEOF, errCutShort},
	} {
		var got strings.Builder
		require.ErrorIs(t, stream(&got, c.rest, c.end), c.err)
		require.Equal(t, c.want, got.String())
		require.ErrorIs(t, stream(pipe(t, ""), c.rest, c.end), io.ErrClosedPipe, "to somebody who has left")
	}
	require.NoError(t, stream(pipe(t, ""), "", io.EOF), "nothing is not written")
}

// hearing is a connection that accepts every write.
type hearing struct{ net.Conn }

func (hearing) Write(b []byte) (int, error) { return len(b), nil }

func TestTunnelOpensOnlyAfter2xx(t *testing.T) {
	t.Parallel()
	connect := func(status, behind string) error {
		return newGuard(Policy{}).connect(hearing{pipe(t, "HTTP/1.1 "+status+" X\r\nContent-Length: 0\r\n\r\n"+behind)}, "a.example:443")
	}
	require.NoError(t, connect("299", ""))
	require.EqualError(t, connect("199", ""), "egress proxy: status 199 to CONNECT")
	require.EqualError(t, connect("300", ""), "egress proxy: status 300 to CONNECT")
	require.EqualError(t, connect("200", "x"), "egress proxy: unexpected bytes after the response to CONNECT")
	require.ErrorIs(t, connect("504", ""), errTargetUnreached)
}

func TestResponseHeadersAreKeptUpToTheirLimits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ times, size, want int }{{1, 8192, 1}, {1, 8193, 0}, {4, 8188, 4}, {4, 8189, 3}, {65, 1, 64}} {
		resp := &http.Response{Request: &http.Request{}, Header: http.Header{"Set-Cookie": {"a"}}}
		for range c.times {
			resp.Header.Add("Link", strings.Repeat("a", c.size))
		}
		kept, _ := keptHeaders(resp, []string{"link", "set-cookie", "Link"}, scrubber{})
		require.Len(t, kept, c.want, c)
	}
}

func TestSnippetBoundsWhatItKeepsAndDrains(t *testing.T) {
	t.Parallel()
	body := strings.NewReader(strings.Repeat("a", 64<<10+1))
	require.Len(t, snippet(body), 4<<10)
	require.Equal(t, 1, body.Len())
}

func TestStreamWritesNothingAfterItsDeadline(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, recorded := range [][]byte{nil, []byte("late")} {
		var got strings.Builder
		require.ErrorIs(t, (&Stream{ctx: ctx, recorded: recorded}).run(&got), context.Canceled)
		require.Zero(t, got.Len())
	}
}

func TestCloseUnblocksARead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		conn := new(exchange).watch(pipe(t, "unasked"))
		read := make(chan error)
		go func() {
			_, err := conn.Read(make([]byte, 1))
			read <- err
		}()
		synctest.Wait()
		require.NoError(t, conn.Close())
		require.ErrorIs(t, <-read, io.ErrClosedPipe)
	})
}

func TestOnlyASessionTicketSignalsAcceptance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now //nolint:forbidigo // synctest's clock
		for ticket, wait := range map[*tls.ClientSessionState]time.Duration{nil: 100 * time.Millisecond, {}: 0} {
			content, begun := &ticketSignal{known: make(chan struct{})}, now()
			content.Put("", ticket)
			require.NoError(t, new(idleConn).awaitClose(t.Context(), certificateWait, content.known))
			require.Equal(t, wait, now().Sub(begun))
		}
	})
}

func TestAttemptTimeoutIsCappedAndOwnTransportHasNoKeepAlive(t *testing.T) {
	t.Parallel()
	roots := x509.NewCertPool()
	d, err := NewDeliverer(DelivererConfig{
		Timeout: time.Hour, Now: func() time.Time { return time.Time{} }, Policy: Policy{RootCAs: roots, ClientCertificates: make([]tls.Certificate, 1)},
	})
	require.NoError(t, err)
	own := d.ownTransport(Attempt{})
	require.Equal(t, time.Minute, d.timeout)
	require.Equal(t, time.Minute, own.ResponseHeaderTimeout)
	require.True(t, own.DisableKeepAlives)
	require.Same(t, roots, own.TLSClientConfig.RootCAs, "what it does not bring is the policy's")
	require.Len(t, own.TLSClientConfig.Certificates, 1)
}

func TestSizedGetsTheLengthBeforeTheBody(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		length      int64
		contentType string
		want        []int64
	}{{4, "text/plain", []int64{4}}, {9 << 20, "text/plain", []int64{8 << 20}}, {-1, "text/plain", nil}, {-1, "text/event-stream", []int64{0}}} {
		var got []int64
		body := strings.NewReader("text")
		r := Request{Sized: func(n int64) { got = append(got, n); require.Equal(t, 4, body.Len()) }}
		resp := &http.Response{
			StatusCode: http.StatusOK, ContentLength: c.length, Header: http.Header{"Content-Type": {c.contentType}}, Body: io.NopCloser(body), Request: &http.Request{},
		}
		require.Equal(t, "text", string(readResponse(t.Context(), Upstream{MaxResponseBytes: 8 << 20}, r, scrubber{}, resp, time.Time{}, func() {}).Body))
		require.Equal(t, c.want, got)
	}
}
