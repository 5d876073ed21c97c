package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
)

func TestMCPCommandLines(t *testing.T) {
	t.Parallel()
	parser, err := newParser(io.Discard, io.Discard, func(int) {})
	require.NoError(t, err)
	parsed, err := parser.Parse([]string{"mcp", "expose", "--port", "1", "--", "npx", "-y", "a,b", "--help"})
	require.NoError(t, err)
	require.Equal(t, []string{"npx", "-y", "a,b", "--help"}, parsed.Selected().Target.Interface().(mcpCmd).Command)

	command(t, nil, "mcp", "expose").requireRefused(t, exitUsage, "mcp expose -- COMMAND")
	command(t, nil, "mcp", "github", "extra").requireRefused(t, exitUsage, "mcp expose -- COMMAND")
	command(t, nil, "mcp", "expose", "--name", "../x", "--", "true").requireRefused(t, exitUsage, "--name")
	// As in the release, this bridges to an upstream named expose.
	command(t, nil, "mcp", "expose", "--server", "http://127.0.0.1:1").requireRefused(t, exitUsage, "COUNTERSIGN_KEY")
}

func TestDoctorListsTheToolsOfMCPServers(t *testing.T) {
	t.Parallel()
	tools := mcp.NewServer(&mcp.Implementation{Name: "test"}, nil)
	for _, name := range []string{"search", "cancel_ticket"} {
		tools.AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(`{"type":"object"}`)}, nil)
	}
	mux := http.NewServeMux() // it redirects /mcp to /mcp/
	mux.Handle("/mcp/", mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools }, nil))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	c := newClinic(t)
	c.replace(t, "\nupstreams:\n", fmt.Sprintf(`
upstreams:
  - {name: good, protocol: mcp, base_url: "%[1]s/mcp?project=shop"}
  - {name: wrong, protocol: mcp, base_url: "%[1]s/sse"}
`, server.URL))
	findings, r := c.examine(t, "--only", "upstreams")
	require.Equal(t, exitFailed, r.code)
	requireFound(t, findings, doctor.LevelOK, "good: 1 tool: search")
	requireFound(t, findings, doctor.LevelWarn, `good: the tool "cancel_ticket" is left out`)
	requireFound(t, findings, doctor.LevelWarn, "good: the server redirects to /mcp/")
	requireFound(t, findings, doctor.LevelFail, "wrong: initialize failed", "404", "Streamable HTTP")
}
