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
		for _, dir := range []string{folder, data, data + "-checkpoints"} {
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
	require.NotContains(t, command(t, env, "check").stderr.String(), "belongs to")

	if _, isRoot := fileowner.Other(folder); isRoot {
		for _, file := range []string{folder + "/keys/metrics.token", folder + "/keys/keyset.json", folder + "/countersign.env", data + "-checkpoints/checkpoints.txt"} {
			require.NoError(t, os.Chown(file, 0, 0))
			require.Contains(t, command(t, env, "check").stderr.String(), file+" belongs to root")
			require.Contains(t, command(t, env, "doctor", "--only", "configuration").stdout.String(), file+" belongs to root")
		}
	}
}

// systemd reads the env file as root, so the service can start with one that it may not read.
func TestE2EChangeOfAnUnreadableEnvFileIsAnIncident(t *testing.T) {
	t.Parallel()
	out, err := unprivilegedShell(t, `export SHOP_TOKEN=the-first-token-of-the-shop
countersign init --upstream shop=http://127.0.0.1:9 --listen `+unusedAddress(t)+`
await() { for _ in {1..90}; do "${@:2}" | grep "$1" && return; sleep 1; done; false; }
chmod 200 countersign.env
countersign serve >serve.log 2>&1 &
await serving cat serve.log
await 'nothing needs an operator' countersign doctor --only incidents
echo 'SHOP_TOKEN="the-second-token-of-the-shop"' >countersign.env
await 'a new value of countersign.env' countersign doctor --only incidents
kill $!; wait $!`).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
