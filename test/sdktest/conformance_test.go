//go:build conformance

package sdktest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"
)

// The suite expects tasks from some tools. A task is a ticket that waits, so those tools need an approval.
const conformanceSections = `
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [fixtures]}]
upstreams: [{name: fixtures, protocol: mcp, base_url: "FIXTURES"}]
rules:
  - {name: tasks, match: {tool: [slow_compute, "*_job"]}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}
  - {name: others, match: {}, action: allow}
`

// TestConformance runs the official suite against /mcp/<name>. It fails if any result differs from the lists in testdata.
func TestConformance(t *testing.T) { //nolint:tparallel // one approver serves both runs
	t.Parallel()
	g := newGate(t)
	g.serveWith(t, strings.Replace(conformanceSections, "FIXTURES", startFixtureServer(t), 1))
	endpoint := withKey(t, g) + "/mcp/fixtures"
	for _, revision := range []string{"2025-11-25", "2026-07-28"} {
		t.Run(revision, func(t *testing.T) { //nolint:paralleltest // see above
			suite := exec.CommandContext(t.Context(), "node", mcpPackages+"conformance/dist/index.js", "server", "--url", endpoint, //nolint:gosec // the test's own values
				"--requirements", revision, "--output-dir", "../../bin/conformance/"+revision, "--expected-failures", "testdata/conformance-"+revision+".yaml")
			suite.Stdout, suite.Stderr = os.Stdout, os.Stderr
			done := make(chan error, 1)
			go func() { done <- suite.Run() }()
			require.NoError(t, approveUntil(t, g, done))
		})
	}
}

// withKey returns the address of a proxy that adds the caller's key, because the suite sends none. It presents its own
// origin as the gate's.
func withKey(t *testing.T, g *gate) string {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: g.server.Addr})
	front := httptest.NewUnstartedServer(nil)
	own := "http://" + front.Listener.Addr().String()
	front.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer "+g.key)
		if r.Header.Get("Origin") == own {
			r.Header.Set("Origin", g.url)
		}
		proxy.ServeHTTP(w, r)
	})
	front.Start()
	t.Cleanup(front.Close)
	return front.URL
}

// approveUntil approves each ticket that is still pending a second after it was first seen. That leaves the suite time
// to cancel one.
func approveUntil(t *testing.T, g *gate, done <-chan error) error {
	t.Helper()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	seen := make(map[string]bool)
	for {
		select {
		case err := <-done:
			return err
		case <-ticker.C:
		}
		var list struct{ Items []ticket }
		g.asApprover(t, http.MethodGet, "/v1/tickets?state=pending", nil, &list)
		for _, pending := range list.Items {
			if path := "/v1/tickets/" + pending.ID; seen[pending.ID] {
				g.asApprover(t, http.MethodGet, path, nil, &pending)
				g.asApprover(t, http.MethodPost, path+"/decisions", fmt.Appendf(nil, `{"verdict":"approve","digest":%q}`, pending.Digest), &pending)
			}
			seen[pending.ID] = true
		}
	}
}

const schemaWithAllKeywords = `{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","additionalProperties":false,
"$defs":{"address":{"$anchor":"addressDef","type":"object","properties":{"street":{"type":"string"},"city":{"type":"string"}}}},
"properties":{"name":{"type":"string"},"address":{"$ref":"#/$defs/address"},"contactMethod":{"type":"string","enum":["phone","email"]},
"phone":{"type":"string"},"email":{"type":"string"}},"allOf":[{"anyOf":[{"required":["phone"]},{"required":["email"]}]}],
"if":{"properties":{"contactMethod":{"const":"phone"}},"required":["contactMethod"]},"then":{"required":["phone"]},"else":{"required":["email"]}}`

// startFixtureServer serves the tools that the suite calls by name.
func startFixtureServer(t *testing.T) string {
	t.Helper()
	server := mcp.NewServer(&mcp.Implementation{Name: "fixtures", Version: "1"}, nil)
	add := func(name, schema string, handler mcp.ToolHandler) {
		server.AddTool(&mcp.Tool{Name: name, Description: "A fixture of the conformance suite.", InputSchema: json.RawMessage(schema)}, handler)
	}
	const anyObject = `{"type":"object"}`
	text := &mcp.TextContent{Text: "This is a simple text response for testing."}
	image := &mcp.ImageContent{MIMEType: "image/png", Data: []byte("\x89PNG")}
	resource := &mcp.EmbeddedResource{Resource: &mcp.ResourceContents{URI: "test://resource", MIMEType: "text/plain", Text: "embedded"}}
	returning := func(isError bool, content ...mcp.Content) mcp.ToolHandler {
		return func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return &mcp.CallToolResult{Content: content, IsError: isError}, nil
		}
	}
	for name, handler := range map[string]mcp.ToolHandler{
		"test_simple_text": returning(false, text), "test_image_content": returning(false, image), "test_embedded_resource": returning(false, resource),
		"test_audio_content":          returning(false, &mcp.AudioContent{MIMEType: "audio/wav", Data: []byte("RIFF")}),
		"test_multiple_content_types": returning(false, text, image, resource), "test_error_handling": returning(true, text),
		"slow_compute": returning(false, text), "failing_job": returning(true, text),
		"protocol_error_job": func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			return nil, errors.New("it crashed")
		},
		"greet": func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			var arguments struct{ Name string }
			err := json.Unmarshal(r.Params.Arguments, &arguments)
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "Hello, " + arguments.Name + "!"}}}, err
		},
	} {
		add(name, anyObject, handler)
	}
	add("json_schema_2020_12_tool", schemaWithAllKeywords, returning(false, text))
	add("routed_by_region", regionSchema, returning(false, text))
	upstream := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true}))
	t.Cleanup(upstream.Close)
	return upstream.URL
}
