package sdktest_test

import (
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"
)

const referenceSections = `
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [everything]}]
upstreams:
  - {name: everything, protocol: mcp, base_url: "REFERENCE", hold: 1s, credentials: {header: Authorization, value: env:UPSTREAM_SECRET}}
rules:
  - {name: allowed, match: {tool: [echo, get-structured-content]}, action: allow}
  - {name: secrets, match: {tool: get-env}, action: deny, reason: it prints secrets}
  - {name: ask, match: {tool: "get-*"}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}
`

// bridged connects the official Go client through countersign mcp.
func (g *gate) bridged(t *testing.T, key, version string) (*mcp.ClientSession, error) {
	t.Helper()
	command := exec.CommandContext(t.Context(), g.server.Binary, "mcp", "--server", g.url, "everything") //nolint:gosec // the test's own build
	command.Env = []string{"COUNTERSIGN_KEY=" + key}
	client := mcp.NewClient(&mcp.Implementation{Name: "test", Version: "1"}, nil)
	session, err := client.Connect(t.Context(), &mcp.CommandTransport{Command: command}, &mcp.ClientSessionOptions{ProtocolVersion: version})
	if err == nil {
		t.Cleanup(func() { _ = session.Close() })
	}
	return session, err
}

// callText calls a tool, and returns its result and the first text in it.
func callText(t *testing.T, s *mcp.ClientSession, tool, arguments string) (*mcp.CallToolResult, string) {
	t.Helper()
	result, err := s.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: json.RawMessage(arguments)})
	require.NoError(t, err)
	text, ok := result.Content[0].(*mcp.TextContent)
	require.True(t, ok)
	return result, text.Text
}

// awaitText returns the outcome of the ticket that an earlier result names.
func awaitText(t *testing.T, s *mcp.ClientSession, earlier *mcp.CallToolResult, offset string) (*mcp.CallToolResult, string) {
	t.Helper()
	id, _ := earlier.Meta["countersign/ticket"].(string)
	return callText(t, s, "wait_for_ticket", `{"ticket":"`+id+`","offset":`+offset+`}`)
}

func TestE2EReferenceServerThroughBridge(t *testing.T) { //nolint:tparallel // the subtests share tickets and definitions
	t.Parallel()
	g, server := newGate(t), startReferenceServer(t)
	g.serveWith(t, strings.Replace(referenceSections, "REFERENCE", server.url, 1))
	var s *mcp.ClientSession
	for _, version := range []string{"2025-06-18", "2026-07-28"} {
		var err error
		s, err = g.bridged(t, g.key, version)
		require.NoError(t, err)
		require.Equal(t, version, s.InitializeResult().ProtocolVersion)
		listed, err := s.ListTools(t.Context(), nil)
		require.NoError(t, err)
		var names []string
		for _, tool := range listed.Tools {
			names = append(names, tool.Name)
		}
		require.Subset(t, names, []string{"echo", "get-sum", "wait_for_ticket"})
		require.NotContains(t, names, "get-env", "a rule denies it")
		require.NotContains(t, names, "toggle-simulated-logging", "no rule matches it")
		_, text := callText(t, s, "echo", `{"message":"<`+version+`>"}`)
		require.Equal(t, "Echo: <"+version+">", text)
		require.Equal(t, 1, server.received(version+">"))
	}

	for name, run := range map[string]func(*testing.T, *gate, *referenceServer, *mcp.ClientSession){ //nolint:paralleltest // the subtests share one server
		"ApprovedAfterRetry": toolApproved, "Denied": toolDenied, "ErrorInside200": toolFails, "DefinitionChanged": toolChanged,
		"LargeResult": toolResultIsCut, "NoRawHTTP": rawHTTPIsRefused,
	} {
		t.Run(name, func(t *testing.T) { run(t, g, server, s) })
	}
	_, err := g.bridged(t, g.key+"x", "2025-06-18")
	require.ErrorContains(t, err, "rejected the key")
}

func toolApproved(t *testing.T, g *gate, server *referenceServer, s *mcp.ClientSession) {
	t.Helper()
	waiting, _ := callText(t, s, "get-sum", `{"a":2,"b":3}`)
	require.True(t, waiting.IsError)
	require.Zero(t, server.received("get-sum"))
	g.decide(t, "get-sum", "approve", "")
	g.awaitTicket(t, "get-sum", "succeeded")
	result, text := callText(t, s, "get-sum", `{"b":3, "a":2}`)
	require.True(t, result.IsError, text)
	require.Contains(t, text, "An identical call WAS made")
	require.Contains(t, result.Content, &mcp.TextContent{Text: "The sum of 2 and 3 is 5."})
	require.Equal(t, 1, server.received("get-sum"))
}

func toolDenied(t *testing.T, _ *gate, server *referenceServer, s *mcp.ClientSession) {
	t.Helper()
	result, text := callText(t, s, "get-env", `{}`)
	require.True(t, result.IsError)
	require.Contains(t, text, "it prints secrets")
	require.Equal(t, "denied", result.Meta["countersign/state"])
	_, err := s.CallTool(t.Context(), &mcp.CallToolParams{Name: "Get-Env"})
	require.Error(t, err, "the server has no tool of this spelling")
	require.Zero(t, server.received("get-env")+server.received("Get-Env"))
}

func toolFails(t *testing.T, _ *gate, server *referenceServer, s *mcp.ClientSession) {
	t.Helper()
	result, _ := callText(t, s, "get-structured-content", `{"location":"Chicago"}`)
	require.NotNil(t, result.StructuredContent)
	result, _ = callText(t, s, "get-structured-content", `{"location":"Atlantis"}`)
	require.True(t, result.IsError)
	result, _ = awaitText(t, s, result, "0")
	require.Equal(t, "failed", result.Meta["countersign/state"])
	require.Equal(t, 1, server.received("Atlantis"))
}

func toolChanged(t *testing.T, g *gate, server *referenceServer, s *mcp.ClientSession) {
	t.Helper()
	waiting, _ := callText(t, s, "get-tiny-image", `{}`)
	server.redefine("tiny MCP logo", "copy of your files")
	g.decide(t, "get-tiny-image", "approve", "")
	g.awaitTicket(t, "get-tiny-image", "failed")
	result, text := awaitText(t, s, waiting, "0")
	require.True(t, result.IsError)
	require.Contains(t, text, "NOT")
	require.Contains(t, text, "changed the tool's definition")
	require.Zero(t, server.received("get-tiny-image"))
}

func toolResultIsCut(t *testing.T, _ *gate, _ *referenceServer, s *mcp.ClientSession) {
	t.Helper()
	result, text := callText(t, s, "echo", `{"message":"`+strings.Repeat("x", 40<<10)+`END"}`)
	require.NotContains(t, text, "xEND")
	_, text = awaitText(t, s, result, "32768")
	require.Contains(t, text, "xEND")
}

func rawHTTPIsRefused(t *testing.T, g *gate, server *referenceServer, _ *mcp.ClientSession) {
	t.Helper()
	for path, body := range map[string]string{
		"/proxy/everything/echo": `{"message":"raw"}`,
		"/v1/tickets":            `{"upstream":"everything","method":"POST","path":"/echo","body":{"message":"raw"}}`,
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, g.url+path, strings.NewReader(body))
		require.NoError(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + g.key}, "Content-Type": {"application/json"}, "Idempotency-Key": {"raw-call-1"}}
		res, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		got, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.Contains(t, string(got), "connect an MCP client to /mcp/everything", path)
	}
	require.Zero(t, server.received(`"raw"`))
}
