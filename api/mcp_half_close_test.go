package api_test

import (
	"bufio"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestE2EToolCallRespondsToAClientThatHalfCloses(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	// halfClose calls a tool, closes the connection's sending side once started returns, and reads the response.
	halfClose := func(path string, started, closed func()) string {
		request := w.a.request(t, call{
			method: http.MethodPost, path: "/mcp", header: headers("Accept", rpcAccept),
			body: `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"api_request","arguments":{"method":"POST","path":"` + path + `"}}}`,
		})
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", request.URL.Host)
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // the response has been read
		require.NoError(t, request.Write(conn))
		started()
		require.NoError(t, conn.(*net.TCPConn).CloseWrite())
		closed()
		response, err := http.ReadResponse(bufio.NewReader(conn), request)
		require.NoError(t, err)
		defer response.Body.Close() //nolint:errcheck // read to the end below
		return string(readAll(t, response.Body))
	}

	closed := newSignal()
	t.Cleanup(closed.fire)
	w.handle("/allowed/slow", func(rw http.ResponseWriter, _ *http.Request) {
		<-closed.c
		_, _ = rw.Write([]byte("the upstream's result"))
	})
	body := halfClose("/allowed/slow", func() {
		dbtest.Eventually(t, "the call to arrive", func() bool { return w.sent("/allowed/slow") == 1 })
	}, closed.fire)
	require.Contains(t, body, "the upstream's result")

	body = halfClose("/waiting", func() {
		dbtest.Eventually(t, "the ticket to open", func() bool { return len(w.tickets(t, "/waiting")) == 1 })
	}, func() {})
	require.Contains(t, body, "NOT been made yet")
	require.Contains(t, body, w.tickets(t, "/waiting")[0])
}
