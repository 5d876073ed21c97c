//go:build unix

package service_test

import (
	"os"
	"path/filepath"
	"syscall"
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

// After an upgrade, root's command can be the first to write the file. The service must still be able to read it.
func TestPublicKeyBelongsToTheOwnerOfItsDirectory(t *testing.T) {
	t.Parallel()
	dir, owner := t.TempDir(), os.Geteuid()
	if owner == 0 {
		owner = 65534
		require.NoError(t, os.Chown(dir, owner, owner))
	}
	_, err := service.LoadDemoKeys(t.Context(), dir, false)
	require.NoError(t, err)
	var file syscall.Stat_t
	require.NoError(t, syscall.Stat(filepath.Join(dir, "checkpoint.pub"), &file))
	require.EqualValues(t, owner, file.Uid)
}
