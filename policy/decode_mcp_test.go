package policy_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestToolsFromAnOpenAPIDocument(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "api.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`
servers: [{url: /api/v1}]
paths:
  /things:
    get: {operationId: list, parameters: [{name: X-Version, in: header, required: true}]}
    post: {operationId: upload, requestBody: {content: {multipart/form-data: {}}}}
`), 0o600))
	const text = `
callers: [{name: agent, key_sha256: abababababababababababababababababababababababababababababababab, upstreams: [a, b]}]
upstreams:
  - {name: a, base_url: "https://a.internal", set_headers: {X-Version: "2"}, mcp: {openapi: %q}}
  - {name: b, base_url: "https://b.internal", mcp: {openapi: %[1]q, ignore_servers: true}}
rules: [{name: %s, match: {methods: [GET]}, action: allow}]
`
	config, err := parseTools(fmt.Sprintf(text, file, "reads"))
	require.NoError(t, err)
	require.ErrorContains(t, config.Warnings(), `operation "upload" is left out`)
	a, _ := config.Upstream("a")
	b, _ := config.Upstream("b")
	require.Equal(t, []string{"/api/v1/things", "/things"}, []string{a.MCP.Tools()[0].Path, b.MCP.Tools()[0].Path})
	require.NotContains(t, string(a.MCP.Tools()[0].InputSchema), "X-Version")

	edited, err := parseTools(fmt.Sprintf(text, file, "renamed"))
	require.NoError(t, err)
	again, _ := edited.Upstream("a")
	require.Same(t, a.MCP.Tools()[0], again.MCP.Tools()[0])
}
