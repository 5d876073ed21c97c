package service_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
)

func TestGeneratedCheckpointKeyHasItsPublicKeyBesideIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for range 2 { // the second key replaces the first
		keys, err := service.LoadDemoKeys(t.Context(), dir, true)
		require.NoError(t, err)
		public, err := os.ReadFile(filepath.Join(dir, "checkpoint.pub")) //nolint:gosec // a temporary directory
		require.NoError(t, err)
		require.Equal(t, keys.Checkpoint.Public()+"\n", string(public))
	}
}
