package client_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/client"
)

// vanishing is a listener whose first connection can be made to say nothing more, as when a machine is gone.
type vanishing struct {
	net.Listener
	accepted atomic.Int32
	gone     atomic.Bool
}

func (l *vanishing) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if l.accepted.Add(1) > 1 {
		return conn, err
	}
	return mute{conn, &l.gone}, err
}

type mute struct {
	net.Conn
	gone *atomic.Bool
}

func (c mute) Write(p []byte) (int, error) {
	if c.gone.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestE2EWaitSurvivesADeadConnection(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	var l *vanishing
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1:
			_, _ = io.WriteString(w, `{"id": "tkt_1", "version": 1, "state": "pending"}`)
		case 2:
			l.gone.Store(true)
		default:
			_, _ = io.WriteString(w, `{"id": "tkt_1", "version": 2, "state": "succeeded", "done": true}`)
		}
	}))
	l = &vanishing{Listener: server.Listener}
	server.Listener, server.EnableHTTP2 = l, true
	server.StartTLS()
	t.Cleanup(server.Close)
	ordinary := client.SafeClient()
	transport := ordinary.Transport.(*http.Transport)
	transport.TLSClientConfig = server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	c := clientAt(t, server.URL, func(c *client.Config) { c.HTTPClient, c.Poll = ordinary, time.Second })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ticket, err := c.Wait(ctx, "tkt_1")
	require.NoError(t, err)
	require.True(t, ticket.Done)
}
