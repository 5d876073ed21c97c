package client_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
)

func TestOwnRetryIsNotAnEarlierTicket(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failures int32
		created  string
		earlier  bool
	}{
		"replay of the first request": {0, "12:00:00", true},
		"replay of its own request":   {1, "12:00:00", false},
		"old ticket after a retry":    {1, "11:00:00", true},
	} {
		var requests atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) <= c.failures {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			w.Header().Set("Date", "Sun, 03 Jan 2027 12:00:01 GMT")
			w.Header().Set("Idempotent-Replayed", "true")
			w.WriteHeader(http.StatusAccepted)
			_, _ = fmt.Fprintf(w, `{"id": "tkt_1", "created_at": "2027-01-03T%sZ"}`, c.created)
		}))
		t.Cleanup(server.Close)
		remote, err := client.New(client.Config{BaseURL: server.URL, Key: "csk_1"})
		require.NoError(t, err)
		ticket, err := remote.Submit(t.Context(), client.Call{Upstream: "ci", Method: "POST", Path: "/deploys", IdempotencyKey: "deploy-a1"})
		require.NoError(t, err, name)
		require.Equal(t, c.earlier, ticket.Earlier, name)
	}
}
