//go:build servers

package sdktest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// startCounter starts an upstream whose response has the number of the call. It calls before first.
func startCounter(t *testing.T, before func(r *http.Request, call int64)) (address string, calls *atomic.Int64) {
	t.Helper()
	calls = new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		call := calls.Add(1)
		before(r, call)
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"id": "call-%d", "data": {"id": "call-%[1]d"}}`, call)
	}))
	t.Cleanup(server.Close)
	return server.URL, calls
}

// startScript runs JavaScript after a recipe. wait returns the words that it printed.
func (s *site) startScript(t *testing.T, preset, script string) (wait func() []string) {
	t.Helper()
	var output strings.Builder
	cmd := nodeCommand(t, s.key, sdkRecipe(t, s.gate, preset)+script)
	cmd.Stdout = &output
	require.NoError(t, cmd.Start())
	return func() []string {
		require.NoError(t, cmd.Wait())
		return strings.Fields(output.String())
	}
}

// The vendors' servers cannot run here, so these SDKs call an upstream that counts.
func TestSDKsAgainstACountingServer(t *testing.T) { //nolint:paralleltest // the subtests share one site
	s := newSite(t)
	s.server.Env = append(s.server.Env, "OPENAI_API_KEY="+upstreamSecret, "STRIPE_SECRET_KEY="+upstreamSecret, "GITHUB_TOKEN="+upstreamSecret,
		"ANTHROPIC_API_KEY="+upstreamSecret)

	t.Run("FiveEqualCompletionsAreFiveCalls", func(t *testing.T) {
		all := make(chan struct{})
		server, _ := startCounter(t, func(r *http.Request, call int64) { // no call ends before the fifth has begun
			if call == 5 {
				close(all)
			}
			select {
			case <-all:
			case <-r.Context().Done():
			}
		})
		s.serve(t, install{recipe: "openai", server: server, rules: []string{"{name: chat, match: {path: /chat/completions}, action: allow}"}})
		wait := s.startScript(t, "openai", `
			const ask = () => openai.chat.completions.create({ model: "m", messages: [] }, { timeout: 60_000, maxRetries: 0 });
			for (const result of await Promise.all([1, 2, 3, 4, 5].map(ask))) console.log(result.id);`)
		require.ElementsMatch(t, []string{"call-1", "call-2", "call-3", "call-4", "call-5"}, wait())
	})

	t.Run("TwoEqualRefundsAreTwoCalls", func(t *testing.T) {
		server, calls := startCounter(t, func(*http.Request, int64) {})
		s.serve(t, install{recipe: "stripe", server: server})
		wait := s.startScript(t, "stripe", `
			const refund = () => stripe.refunds.create({ charge: "ch_1", amount: 500 }, { idempotencyKey: crypto.randomUUID() });
			for (const result of await Promise.all([refund(), refund()])) console.log(result.id);`)
		for _, c := range []card{s.nextCard(t), s.nextCard(t)} {
			s.decideTicket(t, c.ticket, "approve", "fine")
		}
		require.ElementsMatch(t, []string{"call-1", "call-2"}, wait())
		require.EqualValues(t, 2, calls.Load())
	})

	t.Run("OctokitDoesNotRetryACancelledCall", func(t *testing.T) {
		server, _ := startCounter(t, func(*http.Request, int64) {})
		s.serve(t, install{recipe: "github", server: server, hold: "30s"})
		wait := s.startScript(t, "github", `
			const { retry } = await import("@octokit/plugin-retry");
			const retrying = new (Octokit.plugin(retry))({ baseUrl: octokit.request.endpoint.DEFAULTS.baseUrl, auth: process.env.COUNTERSIGN_KEY });
			await retrying.repos.delete({ owner: "acme", repo: "shop" }).catch((e) => console.log(e.response.data.code));`)
		s.callAPI(t, s.key, http.MethodPost, "/v1/tickets/"+s.nextCard(t).ticket+"/cancel", []byte("{}"), new(ticket))
		require.Equal(t, []string{"countersign_cancelled"}, wait())
		require.Empty(t, s.newPending(t))
	})

	t.Run("OctokitFollowsLinksThroughTheGate", func(t *testing.T) {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			assert.Equal(t, "Bearer "+upstreamSecret, r.Header.Get("Authorization"))
			w.Header().Set("Content-Type", "application/json")
			_, _ = fmt.Fprintf(w, `{"path": %q, "temp_clone_token": "secret", "issues_url": "http://%s/repos/acme/shop/issues{/number}"}`, r.URL.Path, r.Host)
		}))
		t.Cleanup(server.Close)
		s.serve(t, install{recipe: "github", server: server.URL, direct: true})
		wait := s.startScript(t, "github", `
			const { data } = await octokit.repos.get({ owner: "acme", repo: "shop" });
			console.log(JSON.stringify(data.temp_clone_token), (await octokit.request(data.issues_url, { number: 7 })).data.path);`)
		require.Equal(t, []string{`""`, "/repos/acme/shop/issues/7"}, wait())
	})

	t.Run("BatchResultsGoThroughTheGate", func(t *testing.T) {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = fmt.Fprintf(w, `{"custom_id": %q, "results_url": "http://%s/v1/messages/batches/b1/results"}`+"\n", r.URL.Path, r.Host)
		}))
		t.Cleanup(server.Close)
		s.serve(t, install{recipe: "anthropic", server: server.URL, direct: true})
		wait := s.startScript(t, "anthropic", `for await (const line of await anthropic.messages.batches.results("b1")) console.log(line.custom_id);`)
		require.Equal(t, []string{"/v1/messages/batches/b1/results"}, wait())
	})

	t.Run("QueryAfterATimeoutIsFresh", func(t *testing.T) {
		gaveUp := make(chan struct{})
		release := sync.OnceFunc(func() { close(gaveUp) })
		defer release()
		server, calls := startCounter(t, func(*http.Request, int64) { <-gaveUp })
		s.serve(t, install{recipe: "github", server: server})
		const query = `await octokit.graphql("{ id }", { request: { signal: AbortSignal.timeout(%d) } }).then((r) => r.id, () => "timeout")`
		require.Equal(t, []string{"timeout"}, s.startScript(t, "github", "console.log("+fmt.Sprintf(query, 5_000)+")")())
		dbtest.Eventually(t, "the first call has arrived", func() bool { return calls.Load() == 1 })
		release()
		dbtest.Eventually(t, "its response is stored", func() bool {
			var list struct{ Items []ticket }
			s.callAPI(t, s.key, http.MethodGet, "/v1/tickets?state=succeeded", nil, &list) // an approver does not see allowed calls
			return slices.ContainsFunc(list.Items, func(k ticket) bool { return k.Path == "/graphql" })
		})
		require.Equal(t, []string{"call-2"}, s.startScript(t, "github", "console.log("+fmt.Sprintf(query, 60_000)+")")())
	})
}

const filesSections = `
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [everything]}]
upstreams: [{name: everything, protocol: mcp, base_url: %q, hold: 1s, late_approval: %s}]
rules: [{name: ask, match: {}, stages: %s}]
`

// The tool has the annotations of write_file in the reference file server.
func TestWriteFileAgainstAnMCPServer(t *testing.T) { //nolint:paralleltest // the subtests share one site
	type arguments struct {
		Path    string `json:"path"`
		Content string `json:"content"`
	}
	var files sync.Map
	tools := mcp.NewServer(&mcp.Implementation{Name: "files", Version: "1"}, nil)
	mcp.AddTool(tools, &mcp.Tool{Name: "write_file", Annotations: &mcp.ToolAnnotations{IdempotentHint: true}},
		func(_ context.Context, _ *mcp.CallToolRequest, a arguments) (*mcp.CallToolResult, any, error) {
			files.Store(a.Path, a.Content)
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "written"}}}, nil, nil
		})
	server := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools }, nil))
	t.Cleanup(server.Close)
	s := &site{gate: newGate(t)}

	for _, late := range lateApprovals { //nolint:paralleltest // the subtests share one site
		t.Run(late, func(t *testing.T) {
			s.serveWith(t, fmt.Sprintf(filesSections, server.URL, late, stages))
			agent, err := s.bridged(t, s.key, "2025-06-18")
			require.NoError(t, err)
			for _, version := range []string{"v2", "v1", "v2"} {
				call := fmt.Sprintf(`{"path": %q, "content": %q}`, late, version)
				result, text := callText(t, agent, "write_file", call)
				require.True(t, result.IsError, text)
				id, _ := result.Meta["countersign/ticket"].(string)
				s.decideTicket(t, id, "approve", "fine")
				if late == "on_repeat" {
					result, text = callText(t, agent, "write_file", call)
					require.False(t, result.IsError, text)
				}
				s.awaitState(t, id, "succeeded")
				callText(t, agent, "wait_for_ticket", fmt.Sprintf(`{"ticket": %q}`, id))
				content, _ := files.Load(late)
				require.Equal(t, version, content)
			}
		})
	}
}
