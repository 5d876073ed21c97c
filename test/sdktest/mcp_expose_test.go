package sdktest_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const exposedSections = `
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [everything]}]
rules:
  - {name: reads, match: {tool: "read_*"}, action: allow}
  - {name: writes, match: {tool: write_file}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}
`

// expose runs countersign mcp expose, and returns the configuration that it prints.
func (g *gate) expose(t *testing.T, command ...string) (printed string) {
	t.Helper()
	args := []string{"mcp", "expose", "--name", "everything", "--port", "0", "--token-file", filepath.Join(t.TempDir(), "token"), "--"}
	cmd := exec.CommandContext(t.Context(), g.server.Binary, append(args, command...)...) //nolint:gosec // the test's own build
	cmd.Stderr, cmd.Cancel = t.Output(), func() error { return cmd.Process.Signal(os.Interrupt) }
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // it reports the end of the test's context
		require.Zero(t, cmd.ProcessState.ExitCode())
	})
	for lines := bufio.NewScanner(stdout); !strings.Contains(printed, "credentials:") && lines.Scan(); {
		printed += lines.Text() + "\n"
	}
	require.Contains(t, printed, "base_url: http://127.0.0.1:", "the server needs scripts/ensure-sdks")
	return printed
}

func TestE2EFilesystemServerThroughExpose(t *testing.T) {
	t.Parallel()
	g, dir := newGate(t), t.TempDir()
	g.serveWith(t, exposedSections+g.expose(t, "node", mcpPackages+"server-filesystem/dist/index.js", dir)+"    hold: 1s\n")
	s, err := g.bridged(t, g.key, "2025-06-18")
	require.NoError(t, err)
	file := filepath.Join(dir, "note.txt")

	_, text := callText(t, s, "write_file", fmt.Sprintf(`{"path":%q}`, file))
	require.Contains(t, text, "missing property 'content'")
	waiting, _ := callText(t, s, "write_file", fmt.Sprintf(`{"path":%q,"content":"approved"}`, file))
	require.True(t, waiting.IsError)
	require.NoFileExists(t, file)

	g.decide(t, "write_file", "approve", "")
	g.awaitTicket(t, "write_file", "succeeded")
	result, text := awaitText(t, s, waiting, "0")
	require.False(t, result.IsError, text)
	require.FileExists(t, file)
	_, text = callText(t, s, "read_text_file", fmt.Sprintf(`{"path":%q}`, file))
	require.Equal(t, "approved", text)
}
