package webapi_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"

	"countersign/internal/slack/webapi"
)

// one keeps a single connection, so that a test knows which.
func one(c *webapi.SocketConfig) { c.Connections = 1 }

type websocketDial struct{}

func (websocketDial) dial(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("nowhere")
}

// socketServer is a Socket Mode server that the test scripts.
type socketServer struct {
	t      *testing.T
	url    string
	life   int                            // the connection time in hello, in seconds; 0: none
	deaf   bool                           // nothing is read, so that no ping is answered
	before func(http.ResponseWriter) bool // replaces the handler of apps.connections.open
	conns  chan *serverConn
	// onClose runs when the client's close frame arrives, before the server sends its own.
	onClose func(*websocket.Conn)
}

// serverConn is one connection, on the server's side.
type serverConn struct {
	t      *testing.T
	conn   *websocket.Conn
	got    chan []byte
	closed chan struct{}
}

func startSocketServer(t *testing.T) *socketServer {
	t.Helper()
	w := &socketServer{t: t, conns: make(chan *serverConn, 10)}
	done := make(chan struct{})
	mux := http.NewServeMux()
	mux.HandleFunc("/apps.connections.open", func(rw http.ResponseWriter, r *http.Request) {
		if w.before != nil && w.before(rw) {
			return
		}
		_, _ = fmt.Fprintf(rw, `{"ok":true,"url":"ws://%s/link"}`, r.Host) //nolint:gosec // a test's own server
	})
	mux.HandleFunc("/link", func(rw http.ResponseWriter, r *http.Request) { w.serve(rw, r, done) })
	srv := httptest.NewServer(mux)
	t.Cleanup(srv.Close)
	t.Cleanup(func() { close(done) })
	w.url = srv.URL
	return w
}

func (w *socketServer) serve(rw http.ResponseWriter, r *http.Request, done chan struct{}) {
	conn, err := (&websocket.Upgrader{}).Upgrade(rw, r, nil)
	if err != nil {
		return
	}
	defer conn.Close() //nolint:errcheck // going away
	c := &serverConn{t: w.t, conn: conn, got: make(chan []byte, 200), closed: make(chan struct{})}
	hello := `{"type":"hello","num_connections":1}`
	if w.life > 0 {
		hello = fmt.Sprintf(`{"type":"hello","debug_info":{"approximate_connection_time":%d}}`, w.life)
	}
	if conn.WriteMessage(websocket.TextMessage, []byte(hello)) != nil {
		return
	}
	w.conns <- c
	if w.deaf {
		<-done
		return
	}
	defer close(c.closed)
	if w.onClose != nil {
		reply := conn.CloseHandler()
		conn.SetCloseHandler(func(code int, text string) error {
			w.onClose(conn)
			return reply(code, text)
		})
	}
	for {
		_, raw, err := conn.ReadMessage()
		if err != nil {
			return
		}
		c.got <- raw
	}
}

// accept waits for the next connection.
func (w *socketServer) accept() *serverConn {
	w.t.Helper()
	c := soon(w.t, "a connection", w.conns)
	require.NotNil(w.t, c)
	return c
}

func (c *serverConn) send(frame string) {
	c.t.Helper()
	require.NoError(c.t, c.conn.WriteMessage(websocket.TextMessage, []byte(frame)))
}
