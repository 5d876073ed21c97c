package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2EFailedLoginsAreAuditedWithinABound(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, key := range []string{"csk_abcdSECRETSECRETSECRET", "csk_abcdSECRETSECRETSECRET", b.people["expiredkey"], "a.b.c", "hunter2"} {
		require.Equal(t, http.StatusUnauthorized, b.do(t, call{method: "GET", path: "/v1/tickets", key: key}).status)
	}
	for i := range 200 { // most of them are answered 429
		b.do(t, call{method: "GET", path: "/v1/tickets", key: fmt.Sprintf("csk_%04d", i) + strings.Repeat("x", 20)})
	}
	b.do(t, call{method: "GET", path: "/v1/tickets", key: "-"}) // nobody has tried anything
	b.server.Settle(t.Context())
	b.server.Settle(t.Context())
	rows, err := b.pool.Query(t.Context(), `SELECT data FROM service_events WHERE type = 'login.refused'`)
	require.NoError(t, err)
	defer rows.Close()
	require.True(t, rows.Next(), "an event")
	var raw []byte
	require.NoError(t, rows.Scan(&raw))
	require.False(t, rows.Next(), "one event")
	var got struct {
		Attempts int
		Sources  []struct {
			Address, Key string
			Attempts     int
		}
	}
	require.NoError(t, json.Unmarshal(raw, &got))
	require.Equal(t, 205, got.Attempts)
	require.Len(t, got.Sources, 50)
	require.Equal(t, "127.0.0.1/32", got.Sources[0].Address)
	require.Contains(t, string(raw), `"csk_abcd…"`)
	require.NotContains(t, string(raw), "SECRET")
	require.NotContains(t, string(raw), "hunter2")
}
