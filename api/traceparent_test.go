package api_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2EASubmitsTraceContextIsKeptIfItIsValid(t *testing.T) {
	t.Parallel()
	const good = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	b := setup(t)
	kept := func(body string, header ...string) (out string) {
		id := b.do(t, call{method: "POST", path: "/v1/tickets", body: body, header: headers(append(header, "Idempotency-Key", freshKey())...)}).id(t)
		require.NoError(t, b.pool.QueryRow(t.Context(), `SELECT coalesce((SELECT traceparent FROM traces WHERE ticket_id = $1), '')`, id).Scan(&out))
		return out
	}
	told := strings.Replace(deletion, "{", `{"callback":{"url":"https://hooks.example.com/hook"},`, 1)
	require.Equal(t, good, kept(told, "Traceparent", good))
	require.Empty(t, kept(deletion, "Traceparent", good), "nobody is told")
	require.Empty(t, kept(told, "Traceparent", good, "Traceparent", good), "two are none")
	for _, bad := range []string{
		"", strings.ToUpper(good), good + "-x", "ff" + good[2:], "00-" + strings.Repeat("0", 32) + "-00f067aa0ba902b7-01",
		"00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", good + "'; DROP TABLE tickets",
	} {
		require.Empty(t, kept(told, "Traceparent", bad), "%q", bad)
	}
	r := b.do(t, call{method: "POST", path: "/proxy/billing/x", header: headers("Traceparent", good, "Countersign-Callback-Url", "https://hooks.example.com/hook")})
	var front string
	require.NoError(t, b.pool.QueryRow(t.Context(), `SELECT traceparent FROM traces WHERE ticket_id = $1`, r.id(t)).Scan(&front))
	require.Equal(t, good, front, "through the other door")
}
