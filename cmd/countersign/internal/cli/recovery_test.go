package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/test/auditcheck"
)

var allowedRead = map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"}

func TestE2EReplacedCheckpointKeyVerifiesTheWholeLog(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	file, database, dump := filepath.Join(t.TempDir(), "checkpoints.txt"), dbtest.Database(t), filepath.Join(t.TempDir(), "b.dump")
	env := servingEnv(database)
	env["COUNTERSIGN_CONFIG"], env["PATH"] = publishing(t, settings{upstream: up}, file), os.Getenv("PATH")
	start := func() served {
		s := served{running: launch(t, env, "serve", "--listen", "127.0.0.1:0")}
		s.base = "http://" + s.logged(t, "serving")["address"].(string)
		return s
	}
	sendOne := func() (receipt string) {
		s := start()
		id := s.submit(t, allowedRead)
		receipt = write(t, "receipt", arrival(t, calls, "the call").header.Get("Countersign-Receipt"))
		s.state(t, id, "succeeded")
		stopService(t, s.running)
		return receipt
	}
	newKey := func(name string) (public string) {
		var err error
		env["CHECKPOINT_KEY"], public, err = audit.NewKey(name)
		require.NoError(t, err)
		return public
	}
	verify := func(key string, more ...string) []string {
		bundle := filepath.Join(t.TempDir(), "evidence.tar")
		succeeds(t, env, "audit", "export", "--out", bundle)
		return append([]string{"audit", "verify", bundle, "--key", key}, more...)
	}
	first, oldReceipt := checkpointKey(t), sendOne()
	succeeds(t, env, "backup", "--out", dump)

	newKey("another-log")
	fails(t, env, "must have the log's name", "audit", "replace-key", "--old-key", first, "--reason", "leaked")
	second := newKey("test")
	fails(t, env, "audit replace-key", "serve", "--check")
	fails(t, env, "audit replace-key", "serve", "--listen", "127.0.0.1:0")
	fails(t, env, "audit replace-key", "doctor", "--only", "database")
	fails(t, env, "has not signed", "audit", "replace-key", "--old-key", dbtest.Signer(t).Public(), "--reason", "leaked")
	require.Contains(t, succeeds(t, env, "audit", "replace-key", "--old-key", first, "--reason", "leaked"), second)
	succeeds(t, env, "serve", "--check")
	succeeds(t, env, "audit", "verify", "receipt", sendOne(), "--key", second)
	succeeds(t, env, verify(second, "--checkpoint", file, "--receipt", oldReceipt)...)
	fails(t, env, "get the new public key", verify(first)...)

	third := newKey("test")
	succeeds(t, env, "audit", "replace-key", "--old-key", second, "--reason", "lost")
	succeeds(t, env, "audit", "verify", "receipt", sendOne(), "--key", third)
	succeeds(t, env, verify(third, "--checkpoint", file, "--receipt", oldReceipt)...)
	succeeds(t, env, "doctor", "--deep", "--only", "database")
	thirdPrivate := env["CHECKPOINT_KEY"]
	env["CHECKPOINT_KEY"] = dbtest.CheckpointKey
	fails(t, env, "has not signed", "serve", "--listen", "127.0.0.1:0")

	server := newPrivateServer(t)
	env["CHECKPOINT_KEY"], env["DATABASE_URL"] = thirdPrivate, server.url(t, "", "restored")
	restore := launch(t, env, "restore", dump)
	require.Equal(t, 0, restore.end(t, 3*startLimit), restore.stderr)
	require.Contains(t, restore.stderr.String(), "audit replace-key")
	require.Contains(t, restore.stdout.String(), "1. Run countersign audit replace-key")
	succeeds(t, env, "audit", "replace-key", "--old-key", first, "--old-key", second, "--reason", "restored")
	succeeds(t, env, "audit", "continue", "--reason", "restored")
	sendOne()
	succeeds(t, env, verify(third, "--checkpoint", file)...)
}

func TestE2EBackupAndRestoreNeedOnlyTheDatabasesSettings(t *testing.T) {
	t.Parallel()
	auditcheck.Exempt(t, "it destroys the installation")
	root := readableDir(t)
	dir, config := filepath.Join(root, "gate"), filepath.Join(root, "gate", "countersign.yaml")
	env := map[string]string{"PATH": os.Getenv("PATH")}
	require.NoError(t, os.Mkdir(dir, 0o755)) //nolint:gosec // Postgres may run as another user
	succeeds(t, env, "init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--listen", unusedAddress(t))
	env["COUNTERSIGN_CONFIG"] = config
	service := launch(t, env, "serve", "--listen", "127.0.0.1:0")
	service.logged(t, "serving")
	checkpoints := filepath.Join(dir, "data-checkpoints", "checkpoints.txt")
	require.Eventually(t, func() bool {
		info, err := os.Stat(checkpoints)
		return err == nil && info.Size() > 0
	}, startLimit, 50*time.Millisecond, "the first checkpoint is published")
	require.Contains(t, succeeds(t, env, "doctor", "--deep", "--only", "database"), checkpoints)
	good, err := os.ReadFile(config) //nolint:gosec // a file of the test
	require.NoError(t, err)
	for name, mistake := range map[string]string{
		"token":  "---\nupstreams: [{name: b, base_url: 'https://b.example', credentials: {header: X-Key, value: env:UNSET_TOKEN}}]\n",
		"field":  "  - {nmae: typo}\n", //nolint:misspell // a deliberate typo
		"syntax": "  - {name: [unclosed\n",
	} {
		replace(t, config, string(good)+mistake)
		out := succeeds(t, env, "backup", "--out", filepath.Join(root, name+".dump"))
		for _, kept := range []string{"countersign.yaml", "countersign.env", "keys/keyset.json", "keys/metrics.token", "keys/checkpoint.pub"} {
			require.Contains(t, out, filepath.Join(dir, kept), name)
		}
		require.Equal(t, name == "token", strings.Contains(out, "env:UNSET_TOKEN"))
	}
	for _, mistake := range []string{"databse: {url: env:ELSEWHERE}\n", "database: {ulr: env:ELSEWHERE}\n", "database: {url: env:ELSEWHERE}\n"} {
		replace(t, config, string(good)+mistake)
		fails(t, env, "countersign", "backup", "--out", filepath.Join(root, "wrong.dump"))
	}
	replace(t, config, string(good))
	stopService(t, service)

	require.NoError(t, os.Rename(filepath.Join(dir, "data"), filepath.Join(root, "lost")))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "data"), 0o711)) //nolint:gosec // Postgres may run as another user
	require.NoError(t, os.Remove(filepath.Join(dir, "keys/metrics.token")))
	require.NoError(t, os.Rename(filepath.Join(dir, "keys/keyset.json"), filepath.Join(root, "keyset.json")))
	fails(t, env, "keys/keyset.json", "restore", filepath.Join(root, "syntax.dump"))
	require.NoError(t, os.Rename(filepath.Join(root, "keyset.json"), filepath.Join(dir, "keys/keyset.json")))
	restore := launch(t, env, "restore", filepath.Join(root, "syntax.dump"))
	require.Equal(t, 0, restore.end(t, 3*startLimit), restore.stderr)
	require.Contains(t, restore.stderr.String(), "keys/metrics.token")
}

func TestE2EOperatorHaltsBeforeAStart(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	config, database := settings{upstream: up}.file(t), dbtest.Database(t)
	env := servingEnv(database)
	delete(env, "BILLING_TOKEN") // the rest of the configuration does not matter
	require.Contains(t, succeeds(t, env, "halt", "--offline", "--config", config, "--reason", "a leak"), "Calls are halted.")
	requireNoted(t, database, "calls.halted", "a leak")
	s := serve(t, database, config)
	s.submit(t, allowedRead)
	staleBackup{calls: calls}.requireReady(t, s, `"calls":"halted"`)
}
