package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/fileowner"
)

// As another user than root, this checks only that the files are that user's.
func TestE2ERootGivesItsFilesToTheFoldersOwner(t *testing.T) {
	t.Parallel()
	root := readableDir(t)
	folder, data, dump, archive := root+"/etc", root+"/var/lib", root+"/b.dump", root+"/keys.tar"
	newMachine := func() {
		require.NoError(t, os.RemoveAll(folder))
		require.NoError(t, os.RemoveAll(filepath.Dir(data)))
		require.NoError(t, os.Mkdir(folder, 0o750))
		if os.Geteuid() == 0 {
			require.NoError(t, os.Chown(folder, 65534, 65534))
		}
	}
	requireOneOwner := func() {
		want, _ := fileowner.Of(folder)
		for _, dir := range []string{folder, data} {
			require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
				if got, _ := fileowner.Of(path); err == nil && entry.Type() != fs.ModeSymlink {
					require.Equal(t, want, got, path)
				}
				return err
			}))
		}
	}
	newMachine()
	env := map[string]string{"PATH": os.Getenv("PATH")}
	succeeds(t, env, "init", "--dir", folder, "--data-dir", data, "--upstream", "shop=http://127.0.0.1:9")
	env["COUNTERSIGN_CONFIG"] = folder + "/countersign.yaml"
	service := launch(t, env, "serve", "--listen", "127.0.0.1:0")
	service.logged(t, "serving")
	stopService(t, service)
	succeeds(t, env, "backup", "--out", dump, "--keys", archive)
	succeeds(t, env, "keys", "audit", "--dir", folder)
	requireOneOwner()

	newMachine()
	succeeds(t, env, "restore", dump, "--keys", archive)
	succeeds(t, env, "backup", "--out", folder+"/b.dump", "--keys", folder+"/keys.tar")
	requireOneOwner()
	require.NotContains(t, command(t, env, "check").stderr.String(), "would not start")

	if _, isRoot := fileowner.Other(folder); isRoot {
		for _, file := range []string{folder + "/keys/metrics.token", data + "/checkpoints.txt"} {
			require.NoError(t, os.Chown(file, 0, 0))
			require.Contains(t, command(t, env, "check").stderr.String(), file+" belongs to root")
			require.Contains(t, command(t, env, "doctor", "--only", "configuration").stdout.String(), file+" belongs to root")
		}
	}
}
