//go:build linux

package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorInATerminalSaysWhatToRunNext(t *testing.T) {
	t.Parallel()
	const id = "tkt_01jd8xk3r4f6v8w9y0z1a2b3c4"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"status":409,"code":"already_final","detail":"the ticket is denied","request_id":"r1","instance":"`+r.URL.Path+`"}`)
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey}
	require.Equal(t, "countersign: the ticket is denied.\nTo see the ticket, run: countersign tickets "+id, strings.Join(onScreen(t, env, 80, "cancel", id), "\n"))
	require.Equal(t, "countersign: POST /v1/tickets/"+id+"/cancel: already_final (409): the ticket is denied (request r1)\n",
		command(t, env, "cancel", id).stderr.String(), "a script gets the code")
}
