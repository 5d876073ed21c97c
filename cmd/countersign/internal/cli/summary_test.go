package cli

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// A summary from submit to shredding, through the CLI and the API of the demo.
func TestE2ESummaryLifecycle(t *testing.T) {
	t.Parallel()
	at := announced(t, launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t)))
	d, env := demo{t, at}, map[string]string{"COUNTERSIGN_URL": at["api"], "COUNTERSIGN_KEY": at["api_key"]}
	run := func(args ...string) string {
		t.Helper()
		r := command(t, env, args...)
		require.Equal(t, 0, r.code, "%v: %s", args, r.stderr)
		return r.stdout.String()
	}
	const title = "Refund 9,900.00 EUR"
	body := map[string]any{"charge": "canary\x1b[2J", "amount": 990000}
	want := map[string]any{"title": title, "error": "", "fields": []any{map[string]any{"label": "Charge", "value": body["charge"]}}}

	_, explained := d.post("/v1/explain", at["api_key"], map[string]any{"upstream": "billing", "method": "POST", "path": "/refunds", "body": body})
	require.Equal(t, want, explained["summary"])
	require.Contains(t, run("policy", "explain", "--config", at["config"], "--caller", "demo-bot", "--data", `{"amount":990000}`, "billing", "POST", "/refunds"),
		title+"\n  Charge: (not set)")

	id := d.ask("/refunds", "a large one", body)
	require.Equal(t, want, d.ticket(id, "")["summary"])
	require.Contains(t, run("tickets"), title)
	shown := run("tickets", id)
	require.Contains(t, shown, "Charge: canary")
	require.NotContains(t, shown, "\x1b")

	conn, err := pgx.Connect(t.Context(), at["database_url"])
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	var stored, digest string
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT concat(t::text, c::text, e.data, encode(t.summary, 'escape')), e.data #>> '{created,summary_hmac}'
		FROM tickets t JOIN calls c ON c.ticket_id = t.id JOIN ticket_events e ON e.ticket_id = t.id AND e.seq = 1 WHERE t.id = $1`, id).Scan(&stored, &digest))
	require.NotRegexp(t, "canary|9,900", stored)
	require.Len(t, digest, 64, "the signed event commits to the summary")

	status, out := d.post("/v1/tickets/"+id+"/cancel", at["api_key"], map[string]any{"reason": "a mistake"})
	require.Equal(t, http.StatusOK, status, "%v", out)
	config, err := os.ReadFile(at["config"])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(at["config"], bytes.Replace(config, []byte("operators: ["), []byte("operators: [dev, "), 1), 0o600)) //nolint:gosec // a file of this test
	require.Eventually(t, func() bool {                                                                                                  // once the reload has made dev an operator
		status, _ := d.post("/v1/tickets/"+id+"/shred", at["person_key"], map[string]any{"reason": "erasure"})
		return status == http.StatusOK
	}, startLimit, startLimit/100)
	require.NotContains(t, d.ticket(id, ""), "summary")
	require.NotContains(t, run("tickets"), title)

	bundle := filepath.Join(t.TempDir(), "evidence.tar")
	require.Eventually(t, func() bool { // once there is a checkpoint
		return command(t, nil, "audit", "export", "--unrecorded", "--database-url", at["database_url"], "--out", bundle).code == 0
	}, startLimit, startLimit/100)
	run("audit", "verify", bundle, "--key", at["log_key"])
}
