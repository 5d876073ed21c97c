package sdktest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"
)

func TestE2EBridgeAddsParamHeaders(t *testing.T) {
	t.Parallel()
	server := mcp.NewServer(&mcp.Implementation{Name: "test"}, nil)
	server.AddTool(&mcp.Tool{Name: "read_region", InputSchema: json.RawMessage(regionSchema)}, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: r.Extra.Header.Get("Mcp-Param-Region")}}}, nil
	})
	upstream := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true}))
	t.Cleanup(upstream.Close)
	g := newGate(t)
	g.serveWith(t, exposedSections+`upstreams: [{name: everything, protocol: mcp, base_url: "`+upstream.URL+`/mcp?project=shop"}]`)
	s, err := g.bridged(t, g.key, "2026-07-28")
	require.NoError(t, err)
	_, text := callText(t, s, "read_region", `{"region":"eu"}`) // the host has not listed the tools
	require.Equal(t, "eu", text)
}

const regionSchema = `{"type":"object","properties":{"region":{"type":"string","x-mcp-header":"Region"}}}`

func TestE2EOldClientUsesAStatelessServer(t *testing.T) {
	t.Parallel()
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m struct {
			ID     int
			Method string
		}
		_ = json.NewDecoder(r.Body).Decode(&m)
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%d,"result":%s}`, m.ID, map[string]string{
			"server/discover": `{"supportedVersions":["2026-07-28"],"instructions":"Amounts are in cents."}`,
			"tools/list": `{"tools":[
				{"name":"read_balances","inputSchema":{},"outputSchema":{"type":"array","items":{"$ref":"#/$defs/n"},"$defs":{"n":{"type":"integer"}}}},
				{"name":"read_other","inputSchema":{"properties":{"a":true}},"outputSchema":{"type":"object","properties":{"a":{"$ref":"#/gone"}}}}]}`,
			"tools/call": `{"resultType":"complete","content":[],"structuredContent":[1,2]}`,
		}[m.Method])
	}))
	t.Cleanup(upstream.Close)
	g := newGate(t)
	g.serveWith(t, exposedSections+`upstreams: [{name: everything, protocol: mcp, base_url: "`+upstream.URL+`"}]`)
	node := exec.CommandContext(t.Context(), "node", "mcp-old-client.js")
	node.Dir, node.Env = "../../scripts/sdks", []string{"ENDPOINT=" + g.url + "/mcp/everything", "KEY=" + g.key}
	out, err := node.CombinedOutput()
	require.NoError(t, err, "%s", out)
}
