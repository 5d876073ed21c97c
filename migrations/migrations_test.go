package migrations_test

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/migrations"
)

// releasedSum is the SHA-256 of the steps up to lastReleased, in the order of their names. Only a release changes these.
const (
	lastReleased = "082"
	releasedSum  = "27c49f365d9a3ccd04086a51c8c763a220e575237fe6b94a7fcd92612d5c8974"
)

func TestReleasedStepsAreUnchanged(t *testing.T) {
	t.Parallel()
	names, err := fs.Glob(migrations.FS, "*.sql")
	require.NoError(t, err)
	sum := sha256.New()
	for _, name := range names {
		if name[:len(lastReleased)] > lastReleased {
			continue
		}
		step, err := fs.ReadFile(migrations.FS, name)
		require.NoError(t, err)
		sum.Write(step)
	}
	require.Equal(t, releasedSum, hex.EncodeToString(sum.Sum(nil)), "a released migration was edited; restore it, and add a new one")
}
