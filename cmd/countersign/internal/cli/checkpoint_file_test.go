package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestSignerRefusesToStartWithoutItsCheckpointFile(t *testing.T) {
	t.Parallel()
	env, dangling := servingEnv(dbtest.Database(t)), filepath.Join(t.TempDir(), "link")
	env["COUNTERSIGN_CHECKPOINT_KEY"] = dbtest.CheckpointKey
	require.NoError(t, os.Symlink("unmounted/checkpoints.txt", dangling))
	for _, file := range []string{write(t, "file", "") + "/checkpoints.txt", t.TempDir(), dangling, os.DevNull} {
		env["COUNTERSIGN_CONFIG"] = publishing(t, settings{upstream: nowhere}, file)
		refusal := "cannot append to the checkpoint file " + file
		fails(t, env, refusal, "serve", "--listen", "127.0.0.1:0")
		fails(t, env, refusal, "audit", "sign", "--file", file, "--event-key", dbtest.Signer(t).Public())
		check := command(t, env, "serve", "--check")
		require.Zero(t, check.code, check.stderr)
		require.Contains(t, check.stderr.String(), refusal)
	}
	launch(t, env, "serve", "--listen", "127.0.0.1:0", "--no-workers").logged(t, "serving")

	dir := t.TempDir()
	check := command(t, env, "check", "--config", publishing(t, settings{upstream: nowhere}, dir+"/new/checkpoints.txt"))
	require.NotContains(t, check.stderr.String(), "cannot append")
	require.NoError(t, os.Remove(dir), "check leaves no file")
}

const unprotected = "calls could then be sent twice"

func awaitIncidentText(t *testing.T, database, config, text string) {
	t.Helper()
	require.Eventually(t, func() bool {
		return strings.Contains(command(t, servingEnv(database), "doctor", "--config", config, "--only", "incidents").stdout.String(), text)
	}, time.Minute+startLimit, time.Second, text)
}

// The healthy process overwrites the log's status with each of its rounds.
func TestE2EOneBrokenCheckpointFileOfTwoIsAnIncident(t *testing.T) {
	t.Parallel()
	database, file := dbtest.Database(t), filepath.Join(t.TempDir(), "disk", "checkpoints.txt")
	config := publishing(t, settings{upstream: nowhere}, filepath.Join(t.TempDir(), "checkpoints.txt"))
	s := serve(t, database, config)
	require.NoError(t, os.Symlink(t.TempDir(), filepath.Dir(file)))
	serve(t, database, publishing(t, settings{upstream: nowhere}, file))
	awaitIncidentText(t, database, config, "nothing needs an operator")

	require.NoError(t, os.Symlink("unmounted", filepath.Dir(file)+".new"))
	require.NoError(t, os.Rename(filepath.Dir(file)+".new", filepath.Dir(file)))
	s.submit(t, allowedRead)
	host, err := os.Hostname()
	require.NoError(t, err)
	awaitIncidentText(t, database, config, "countersign doctor on "+host)
	require.NoError(t, os.Remove(filepath.Dir(file)))
	awaitIncidentText(t, database, config, "nothing needs an operator")
}

func TestE2EDeadSignerIsAnIncident(t *testing.T) {
	t.Parallel()
	database, config := dbtest.Database(t), settings{upstream: nowhere}.file(t)
	text, err := os.ReadFile(config) //nolint:gosec // of this test
	require.NoError(t, err)
	replace(t, config, strings.Replace(string(text), "checkpoint_key: env:CHECKPOINT_KEY", "log_key: "+checkpointKey(t), 1))
	s := serve(t, database, config)
	signer := map[string]string{"DATABASE_URL": signerURL(t, database), "COUNTERSIGN_CHECKPOINT_KEY": dbtest.CheckpointKey}
	sign := []string{"audit", "sign", "--file", filepath.Join(t.TempDir(), "checkpoints.txt"), "--event-key", dbtest.Signer(t).Public()}
	succeeds(t, signer, append(sign, "--once")...)
	s.submit(t, allowedRead)
	awaitIncidentText(t, database, config, unprotected)
	require.Contains(t, string(s.get(t, "/readyz").body), `"audit_log":"stopped"`)
	require.Contains(t, command(t, servingEnv(database), "doctor", "--config", config, "--only", "database").stdout.String(), "audit sign")
	launch(t, signer, sign...)
	awaitIncidentText(t, database, config, "nothing needs an operator")
}
