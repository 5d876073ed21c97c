//go:build servers

package sdktest_test

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// TestCraneServer pushes and reads an image through the configuration that init writes.
func TestCraneServer(t *testing.T) {
	t.Parallel()
	crane, direct, dir := program(t, "crane"), "127.0.0.1:"+freePort(t), t.TempDir()
	registry := exec.CommandContext(t.Context(), crane, "registry", "serve", "--address", direct)
	require.NoError(t, registry.Start())
	t.Cleanup(func() { _ = registry.Wait() })
	dbtest.Eventually(t, "the registry listens", func() bool {
		conn, err := net.Dial("tcp", direct)
		return err == nil && conn.Close() == nil
	})
	g := newGate(t)
	fromInit(t, g, "generic", "http://"+direct, func(text string) string { return withStarterRun(withReads(text)) })
	shell := func(code string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "/bin/sh", "-ec", `crane auth login "$GATE" -u key -p "$COUNTERSIGN_KEY" 2>/dev/null; `+code)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + filepath.Dir(crane) + ":" + os.Getenv("PATH"), "HOME=" + dir, "COUNTERSIGN_KEY=" + g.key, "GATE=localhost:" + g.port}
		return cmd
	}
	const push = `echo text > file; tar cf layer.tar file; crane append -f layer.tar -t "$GATE/shop:v1"`
	_, digest, _ := strings.Cut(g.inRun(t, shell(push)), "@")
	out, err := shell(`crane ls "$GATE/shop"; crane digest "$GATE/shop:v1"; crane digest ` + direct + `/shop:v1; crane export "$GATE/shop:v1" - | tar xO file`).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Equal(t, []string{"v1", digest, digest, "text"}, strings.Fields(string(out)))

	out, err = shell(`crane delete "$GATE/shop:v1"`).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "still waiting for approval")
}
