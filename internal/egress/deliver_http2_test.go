package egress_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"countersign/internal/egress"
)

// serveHTTP2 responds with 200, except to the second request, which it passes to refuse.
func serveHTTP2(tb testing.TB, refuse func(f *http2.Framer, conn net.Conn, stream uint32)) (url string, roots *x509.CertPool) {
	tb.Helper()
	donor := httptest.NewTLSServer(nil)
	tb.Cleanup(donor.Close)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: donor.TLS.Certificates, NextProtos: []string{"h2"}})
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = listener.Close() })
	var requests atomic.Int32
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(tb.Context(), func() { _ = conn.Close() })
			go speakHTTP2(conn, func(f *http2.Framer, stream uint32) {
				if requests.Add(1) == 2 {
					refuse(f, conn, stream)
					return
				}
				const status200 = 0x88 // of HPACK's static table
				_ = f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte{status200}, EndHeaders: true, EndStream: true})
			})
		}
	}()
	roots = x509.NewCertPool()
	roots.AddCert(donor.Certificate())
	return "https://" + listener.Addr().String(), roots
}

func speakHTTP2(conn net.Conn, request func(f *http2.Framer, stream uint32)) {
	defer func() { _ = conn.Close() }()
	if _, err := io.ReadFull(conn, make([]byte, len(http2.ClientPreface))); err != nil {
		return
	}
	f := http2.NewFramer(conn, conn)
	_ = f.WriteSettings()
	for {
		frame, err := f.ReadFrame()
		if err != nil {
			return
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				_ = f.WriteSettingsAck()
			}
		case *http2.DataFrame:
			if frame.StreamEnded() {
				request(f, frame.StreamID)
			}
		}
	}
}

func TestHTTP2ConnectionClosedByTheReceiverIsRetried(t *testing.T) {
	t.Parallel()
	for name, refuse := range map[string]func(f *http2.Framer, conn net.Conn, stream uint32){
		"it goes away without the request": func(f *http2.Framer, _ net.Conn, stream uint32) {
			_ = f.WriteGoAway(stream-2, http2.ErrCodeNo, nil)
		},
		"it goes away and hangs up": func(f *http2.Framer, conn net.Conn, stream uint32) {
			_ = f.WriteGoAway(stream, http2.ErrCodeNo, nil)
			_ = conn.Close()
		},
		"it refuses the stream": func(f *http2.Framer, _ net.Conn, stream uint32) {
			_ = f.WriteRSTStream(stream, http2.ErrCodeRefusedStream)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, roots := serveHTTP2(t, refuse)
			policy := loopback()
			policy.RootCAs = roots
			deliverer := newDeliverer(t, egress.DelivererConfig{Policy: policy})
			require.Equal(t, egress.Delivered, deliverer.Do(t.Context(), attempt(t, url)).Class)
			got := deliverer.Do(t.Context(), attempt(t, url))
			require.Equal(t, egress.Delivered, got.Class, "%v", got.Cause)
			require.Equal(t, 2, got.Tries)
		})
	}
}

func TestE2EDeadHTTP2ConnectionIsNotReused(t *testing.T) {
	t.Parallel()
	url, roots := serveHTTP2(t, func(*http2.Framer, net.Conn, uint32) { <-t.Context().Done() }) // and nothing else is read there
	policy := loopback()
	policy.RootCAs = roots
	deliverer := newDeliverer(t, egress.DelivererConfig{Policy: policy})
	require.Equal(t, egress.Delivered, deliverer.Do(t.Context(), attempt(t, url)).Class)
	deliverer.Do(t.Context(), attempt(t, url)) // which finds out
	got := deliverer.Do(t.Context(), attempt(t, url))
	require.Equal(t, egress.Delivered, got.Class, "%v", got.Cause)
}
