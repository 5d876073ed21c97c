package ledger_test

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/pg"
)

func clock() time.Time { return time.Now() } //nolint:forbidigo // the real one

// lossy is a Postgres proxy that breaks the connection at one write to the log: before it arrives, or after it is done
// and before the response.
type lossy struct {
	writes atomic.Int64 // writes left before the failure
	late   atomic.Bool
	fired  atomic.Bool
}

func (l *lossy) arm(n int, late bool) {
	l.fired.Store(false)
	l.late.Store(late)
	l.writes.Store(int64(n))
}

func between(t *testing.T, dsn string) (*lossy, string) {
	t.Helper()
	u, err := url.Parse(dsn)
	require.NoError(t, err)
	target := u.Host
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	l := &lossy{}
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			server, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", target)
			if err != nil {
				_ = client.Close()
				continue
			}
			go l.carry(client, server)
		}
	}()
	u.Host = ln.Addr().String()
	query := u.Query()
	query.Set("default_query_exec_mode", "exec") // every statement with its text
	u.RawQuery = query.Encode()
	return l, u.String()
}

func (l *lossy) carry(client, server net.Conn) {
	var doomed atomic.Bool
	go func() {
		defer client.Close() //nolint:errcheck // as intended
		defer server.Close() //nolint:errcheck // as intended
		pump(server, client, func(b []byte) bool {
			if bytes.Contains(b, []byte("INSERT INTO audit_")) && l.writes.Add(-1) == 0 {
				l.fired.Store(true)
				doomed.Store(true)
				return l.late.Load()
			}
			return true
		})
	}()
	defer client.Close() //nolint:errcheck // as intended
	defer server.Close() //nolint:errcheck // as intended
	pump(client, server, func(b []byte) bool { return !doomed.Load() || !bytes.Contains(b, []byte("INSERT 0 ")) })
}

func pump(to io.Writer, from io.Reader, pass func([]byte) bool) {
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		if err != nil || !pass(b[:n]) {
			return
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

func TestE2ESignerSurvivesEachFailedOrUnacknowledgedWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	wire, through := between(t, w.url)
	log := w.as(through, pg.SignerRole)
	broken := 0
	for _, late := range []bool{false, true} {
		for n := 1; ; n++ {
			w.addEvents(3)
			signer := w.newSigner(log, w.path)
			require.NoError(t, w.newSigner(w.log, w.path).Round(t.Context())) // every case starts from the same state
			w.addEvents(2)
			wire.arm(n, late)
			err := signer.Round(t.Context())
			if !wire.fired.Load() {
				require.NoError(t, err)
				require.Greater(t, n, 4, "there are more writes than that")
				break
			}
			broken++
			require.ErrorIs(t, err, pg.ErrUnavailable, "write %d, done: %t", n, late)
			if n%2 == 0 { // another process continues
				signer = w.newSigner(w.log, w.path)
			}
			w.addEvents(1)
			require.NoError(t, signer.Round(t.Context()), "after write %d, done: %t", n, late)
			size, err := w.log.Size(t.Context())
			require.NoError(t, err)
			require.Equal(t, size, w.last().Size)
		}
	}
	t.Logf("broken off at %d writes", broken)
	troubles, err := w.store.LogTroubles(t.Context())
	require.NoError(t, err)
	require.Empty(t, troubles)
}
