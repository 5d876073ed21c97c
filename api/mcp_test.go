package api_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/policy"
)

// The scenarios with the official client are in test/sdktest.

const toolConfiguration = `
callers:
  - name: agent
    owners: [ana]
    upstreams: [api]
    keys: [{name: all, sha256: KEY_HASH}, {name: reader, sha256: READER_HASH, scopes: [read]}]
people: [{name: ana, email: ana@example.com}, {name: bo, email: bo@example.com}]
upstreams: [{name: api, base_url: "UPSTREAM", mcp: true, hold: 0s, max_response: 1KiB}]
rules:
  - {name: allowed, match: {path: "/allowed/{rest...}"}, action: allow}
  - {name: brief, match: {path: /brief}, expires_in: 1s, stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
  - {name: change, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
`

const rpcAccept = "application/json, text/event-stream"

// callTool returns the text of a tool's result, and its ticket.
func callTool(t *testing.T, p *frontWorld, key, name, arguments string) (text, ticket string) {
	t.Helper()
	r := p.send(t, http.MethodPost, "/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"`+name+`","arguments":`+arguments+`}}`,
		"Authorization", "Bearer "+key, "Content-Type", "application/json", "Accept", rpcAccept)
	var response struct {
		Result struct {
			Content []struct{ Text string }
			Meta    map[string]string `json:"_meta"`
		}
	}
	require.NoError(t, json.Unmarshal(r.raw, &response))
	require.NotEmpty(t, response.Result.Content, "%s", r.raw)
	for _, c := range response.Result.Content {
		text += c.Text + "\n"
	}
	return text, response.Result.Meta["countersign/ticket"]
}

func TestToolCalls(t *testing.T) {
	t.Parallel()
	w := &holdWorld{pool: dbtest.Pool(t), calls: make(map[string]int), handlers: make(map[string]http.HandlerFunc)}
	upstream := httptest.NewServer(http.HandlerFunc(w.serve))
	t.Cleanup(upstream.Close)
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	reader, readerHash, err := policy.NewKey()
	require.NoError(t, err)
	config := parseConfig(t, strings.NewReplacer("KEY_HASH", hash, "READER_HASH", readerHash, "UPSTREAM", upstream.URL).Replace(toolConfiguration))
	a, b := w.startProcess(t, config), w.startProcess(t, config)

	t.Run("RewordedRetryJoinsOnAnotherReplica", func(t *testing.T) {
		t.Parallel()
		_, first := callTool(t, a, key, "api_request", `{"method":"POST","path":"/joined","body":{"a":1,"b":2},"justification":"one"}`)
		_, second := callTool(t, b, key, "api_request", `{"body":{"b":2, "a":1},"path":"/joined","method":"POST","justification":"two"}`)
		require.NotEmpty(t, first)
		require.Equal(t, first, second)
	})
	t.Run("ExpiredCallWasNotMade", func(t *testing.T) {
		t.Parallel()
		_, id := callTool(t, a, key, "api_request", `{"method":"POST","path":"/brief"}`)
		dbtest.Eventually(t, "the ticket expires", func() bool {
			text, _ := callTool(t, b, key, "wait_for_ticket", `{"ticket":"`+id+`"}`)
			return strings.HasPrefix(text, "The call was NOT made. Its ticket expired.")
		})
		require.Zero(t, w.sent("/brief"))
	})
	t.Run("EachToolNeedsItsScope", func(t *testing.T) {
		t.Parallel()
		_, id := callTool(t, a, key, "api_request", `{"method":"POST","path":"/scoped"}`)
		for _, c := range []struct{ tool, arguments, want string }{
			{"api_request", `{"method":"GET","path":"/allowed/scoped"}`, `lacks the scope "submit"`},
			{"cancel_ticket", `{"ticket":"` + id + `"}`, `lacks the scope "cancel"`},
			{"answer_question", `{"ticket":"` + id + `","answer":"a"}`, `lacks the scope "answer"`},
			{"wait_for_ticket", `{"ticket":"` + id + `"}`, "NOT been made yet"},
		} {
			text, _ := callTool(t, a, reader, c.tool, c.arguments)
			require.Contains(t, text, c.want)
		}
	})
	t.Run("ResponseOverMaxResponseIsIncomplete", func(t *testing.T) {
		t.Parallel()
		w.handle("/allowed/long", func(rw http.ResponseWriter, _ *http.Request) { _, _ = rw.Write([]byte(strings.Repeat("€", 2000))) })
		text, _ := callTool(t, a, key, "api_request", `{"method":"POST","path":"/allowed/long"}`)
		require.Contains(t, text, "only its first 1024 bytes were kept. That is the upstream's max_response")
		require.Contains(t, text, "€€€")
		require.Equal(t, 1, w.sent("/allowed/long"))
	})
	t.Run("BinaryResponseIsBase64", func(t *testing.T) {
		t.Parallel()
		w.handle("/allowed/binary", func(rw http.ResponseWriter, _ *http.Request) { _, _ = rw.Write([]byte{0xff, 0xfe, 0}) })
		text, _ := callTool(t, a, key, "api_request", `{"method":"GET","path":"/allowed/binary"}`)
		require.Contains(t, text, "//4A\nThe response is not text")
	})
}

func TestMCPAcceptsTokensOfThePublishedIssuer(t *testing.T) {
	t.Parallel()
	b, p := tokenWorld(t)
	w := &frontWorld{bundle: b}
	require.Equal(t, []any{p.url}, w.send(t, http.MethodGet, "/.well-known/oauth-protected-resource/mcp", "").json(t)["authorization_servers"])
	require.Contains(t, w.send(t, http.MethodPost, "/mcp", "{}", "Authorization", "Bearer csk_wrong").header.Get("WWW-Authenticate"), "/.well-known/oauth-protected-resource/mcp")
	for audience, status := range map[string]int{"countersign": http.StatusOK, "another": http.StatusUnauthorized} {
		r := w.send(t, http.MethodPost, "/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`, "Content-Type", "application/json", "Accept", rpcAccept,
			"Authorization", "Bearer "+p.token(t, b.clock.now(), map[string]any{"aud": audience}))
		require.Equal(t, status, r.status, "%s", r.raw)
	}
}
