package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPolicyExplainsToolCall(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "countersign.yaml")
	require.NoError(t, os.WriteFile(config, []byte(`
callers: [{name: agent, key_sha256: "`+strings.Repeat("ab", 32)+`", upstreams: [tracker]}]
upstreams: [{name: tracker, protocol: mcp, base_url: "https://tracker.internal/mcp"}]
rules: [{name: small-close, match: {tool: close, when: 'args.count < 3'}, action: allow}]
`), 0o600))
	explain := func(args ...string) string {
		var out bytes.Buffer
		Run(t.Context(), "test", append([]string{"policy", "explain", "--config", config, "--caller", "agent", "tracker"}, args...),
			func(string) string { return "" }, strings.NewReader(""), &out, &out)
		return out.String()
	}
	got := explain("tool", "close", "--data", `{"count":2}`)
	require.Contains(t, got, "Tool close on tracker")
	require.Contains(t, got, "it is the first rule that matches")
	require.Contains(t, explain("tool", "close", "--data", "[1]"), "must be a JSON object")
	require.Contains(t, explain("POST", "/close"), "takes only tool calls")
}
