package envfile

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadAgreesWithTheShell(t *testing.T) {
	t.Parallel()
	const value = "a b'c\"d$HOME`id`\\n#%\\"
	path := filepath.Join(t.TempDir(), Name)
	require.NoError(t, os.WriteFile(path, []byte("# A=no\n"+Line("A", value)+"B=plain\nC='two\nlines'\n"), 0o600))
	got, err := Read(path)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"A": value, "B": "plain", "C": "two\nlines"}, got)
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `. "$0"; printf %s "$A"`, path).Output() //nolint:gosec // the test's file
	require.NoError(t, err)
	require.Equal(t, value, string(out))
}
