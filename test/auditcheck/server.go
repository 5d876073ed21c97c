package auditcheck

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/test/harness"
)

// ServerAtEnd verifies the log of a child process when the test ends, if the test has started countersign serve in it.
// The process's own binary exports the log.
func ServerAtEnd(tb testing.TB, s *harness.Server) {
	tb.Helper()
	file := filepath.Join(tb.TempDir(), "evidence.tar")
	tb.Cleanup(func() {
		if !Due(tb) || !s.Launched() || s.Args[0] != "serve" {
			return
		}
		ctx := context.WithoutCancel(tb.Context())
		config := cmp.Or(flagValue(s.Args, "--config"), variable(s.Env, "COUNTERSIGN_CONFIG"))
		_, err := harness.Output(ctx, "", s.Env, s.Binary, "audit", "export", "--config", config, "--unrecorded", "--out", file)
		require.NoError(tb, err)
		bundle, err := audit.OpenBundle(file)
		require.NoError(tb, err)
		defer bundle.Close() //nolint:errcheck // it was only read
		require.NoError(tb, verify(ctx, bundle, publicKeyOf(tb, config, s.Env)))
	})
}

// publicKeyOf returns the log's key from the environment, or else from the folder that init wrote.
func publicKeyOf(tb testing.TB, config string, env []string) string {
	tb.Helper()
	if private := variable(env, "CHECKPOINT_KEY"); private != "" {
		key, err := harness.PublicKey(private)
		require.NoError(tb, err)
		return key.Text
	}
	public, err := os.ReadFile(filepath.Join(strings.TrimSuffix(config, "countersign.yaml"), "keys", "checkpoint.pub")) //nolint:gosec // the test's folder
	require.NoError(tb, err)
	return string(public)
}

func flagValue(args []string, name string) string {
	if i := slices.Index(args, name); i >= 0 {
		return args[i+1]
	}
	return ""
}

func variable(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value
		}
	}
	return ""
}
