package smoke_test

import (
	"compress/gzip"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/db/pg"
	"countersign/policy"
	"countersign/slack/emulator"
	"countersign/test/harness"
)

//go:embed grid.yaml
var gridConfig string

// TestE2ESmokeServe installs `countersign serve` as an operator would, and uses inputs as they occur in practice:
// YAML with anchors and CRLF, a call with nulls, Enterprise Grid, and a gzip response that repeats the credential.
func TestE2ESmokeServe(t *testing.T) {
	t.Parallel()
	const (
		body           = `{"amount":4200,"currency":"EUR","note":null}`
		upstreamToken  = "upstream-token-of-the-smoke-test"                   //nolint:gosec // made up
		callbackSecret = "whsec_Y2FsbGJhY2stc2VjcmV0LW9mLXRoZS1zbW9rZS10ZXN0" //nolint:gosec // made up
	)
	dir, binary := build(t)
	env := []string{
		"READ_DATABASE_URL=", "SLACK_BOT_TOKEN=xoxb-smoke", "SLACK_SIGNING_SECRET=signing-secret",
		"BILLING_TOKEN=" + upstreamToken, "CALLBACK_SECRET=" + callbackSecret, "COUNTERSIGN_CONFIG=" + filepath.Join(dir, "grid.yaml"),
	}
	run := func(args ...string) string {
		out, err := harness.Output(t.Context(), dir, env, append([]string{binary}, args...)...)
		require.NoError(t, err)
		return out
	}

	// The app is installed for the whole organisation, and bo's home is another of its workspaces.
	grid := emulator.New(emulator.Config{
		BotToken: "xoxb-smoke", SigningSecret: "signing-secret", Workspace: emulator.Demo(), EnterpriseID: "E0GRID", OrgInstall: true,
	})
	grid.UpdateUser(bo, func(u *emulator.User) {
		u.EnterpriseUserID, u.TeamID, u.Teams = u.ID, "T0HOME", []string{"T0HOME", "T0EMULATOR"}
	})
	_, err := grid.Start(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(grid.Close)
	calls, callbacks := make(chan string, 10), make(chan callback, 10)
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got, _ := io.ReadAll(r.Body)
		calls <- fmt.Sprintf("%s %s %s %s", r.Method, r.URL.Path, r.Header.Get("Authorization"), got)
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Encoding", "gzip")
		compressed := gzip.NewWriter(w)
		_, _ = fmt.Fprintf(compressed, `{"refund":"re_42","authorization":%q}`, r.Header.Get("Authorization"))
		_ = compressed.Close()
	}))
	t.Cleanup(upstream.Close)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got, _ := io.ReadAll(r.Body)
		callbacks <- callback{Headers: r.Header, Body: got}
	}))
	t.Cleanup(receiver.Close)

	settings := harness.PostgresConfig(filepath.Join(dir, "postgres"))
	settings.Fast = true
	postgres, err := embedded.Start(t.Context(), settings)
	require.NoError(t, err)
	t.Cleanup(func() { _ = postgres.Stop(context.Background()) })
	database := postgres.URL.Reveal()
	run("migrate", "--database-url", database)
	login, err := pg.ServiceLogin(t.Context(), database)
	require.NoError(t, err)
	var keys map[string]string
	require.NoError(t, json.Unmarshal([]byte(run("keys", "audit", "--json")), &keys))
	env = append(env, "DATABASE_URL="+login)
	env = append(env, harness.Keys{Keyset: run("keys", "encryption"), Event: keys["event_key"], Checkpoint: keys["checkpoint_key"]}.Env()...)
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	addr, err := harness.FreeAddress(t.Context())
	require.NoError(t, err)
	var config strings.Builder
	require.NoError(t, template.Must(template.New("config").Parse(gridConfig)).Execute(&config, map[string]any{
		"Listen": addr, "KeyHash": hash, "Slack": grid.BaseURL(), "Upstream": upstream.URL, "Receiver": receiver.URL,
	}))
	crlf := strings.NewReplacer("\r\n", "\r\n", "\n", "\r\n").Replace(config.String())
	require.NoError(t, os.WriteFile(filepath.Join(dir, "grid.yaml"), []byte(crlf), 0o600))
	run("serve", "--check", "--strict")
	server := &harness.Server{Name: "serve", Addr: addr, Binary: binary, Args: []string{"serve"}, Env: append(os.Environ(), env...)}
	start(t, server)
	grid.SetInteractionsURL("http://" + addr + "/slack/interactions")

	auth := []string{"Authorization", "Bearer " + key}
	ticket := fetch[client.Ticket](t, "http://"+addr+"/v1/tickets", map[string]any{
		"upstream": "billing", "method": "POST", "path": "/refunds", "body": json.RawMessage(body),
		"justification": "one \u2764\ufe0f\r\ntwo", "callback": map[string]any{"url": receiver.URL + "/hook", "events": nil},
		"query": nil, "headers": nil, "not_before": nil, "metadata": nil, "supersedes": nil,
	}, append(auth, "Idempotency-Key", "smoke")...)
	require.Equal(t, "pending by large-refund", string(ticket.State)+" by "+ticket.Rule)
	workspace := slack(grid.BaseURL())
	card := workspace.card(t, ticket.ID, 1, "one \u2764\ufe0f\n", "[Approve]")
	require.Empty(t, calls)
	workspace.click(t, bo, card, "approve")

	dbtest.Eventually(t, "the callback", func() bool { return len(callbacks) > 0 })
	got := <-callbacks
	got.requireSigned(t, callbackSecret)
	require.Contains(t, string(got.Body), `"ticket.succeeded"`)
	require.Contains(t, string(got.Body), `"refund":"re_42"`)
	require.NotContains(t, string(got.Body), upstreamToken)
	require.Len(t, calls, 1)
	require.Equal(t, "POST /v1/refunds Bearer "+upstreamToken+" "+body, <-calls)
	require.Equal(t, []string{"1 bo approve "}, decisions(fetch[client.Ticket](t, "http://"+addr+"/v1/tickets/"+ticket.ID, nil, auth...)))

	require.NoError(t, server.Stop(t.Context(), os.Interrupt))
	requireNoLoggedError(t, server)
	require.Contains(t, run("audit", "export", "--out", "grid.tar"), "of 1 ticket")
	require.Contains(t, run("audit", "verify", "grid.tar", "--key", keys["checkpoint_public"]), "VERIFIED")
}
