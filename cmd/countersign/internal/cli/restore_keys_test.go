package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/internal/envelope"
)

func TestE2EOneCommandRestoresInAnEmptyFolder(t *testing.T) {
	t.Parallel()
	root := readableDir(t)
	at := func(names ...string) string { return filepath.Join(append([]string{root}, names...)...) }
	read := func(path string) string {
		text, err := os.ReadFile(path) //nolint:gosec // a file of the test
		require.NoError(t, err)
		return string(text)
	}
	in := func(dir string) map[string]string {
		return map[string]string{"PATH": os.Getenv("PATH"), "COUNTERSIGN_CONFIG": at(dir, "countersign.yaml")}
	}
	run := func(dir string) {
		s := launch(t, in(dir), "serve", "--listen", "127.0.0.1:0")
		s.logged(t, "serving")
		stopService(t, s)
	}
	require.NoError(t, os.Mkdir(at("old"), 0o755)) //nolint:gosec // Postgres may run as another user
	succeeds(t, map[string]string{"PATH": os.Getenv("PATH")}, "init", "--dir", at("old"), "--upstream", "shop=http://127.0.0.1:9", "--listen", unusedAddress(t))
	run("old")
	succeeds(t, in("old"), "backup", "--out", at("b.dump"), "--keys", at("keys.tar"))
	fails(t, in("old"), "never overwrites a file", "backup", "--out", at("c.dump"), "--keys", at("keys.tar"))
	info, err := os.Stat(at("keys.tar"))
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
	run("old")
	lines := strings.SplitAfter(read(at("old", "data-checkpoints", "checkpoints.txt")), "\n")
	newest := strings.Join(lines[len(lines)-6:], "")
	mailed := write(t, "auditor.txt", strings.TrimSpace(strings.ReplaceAll(newest, "\n", "\r\n")))

	restore := []string{"restore", at("b.dump"), "--keys", at("keys.tar"), "--checkpoint"}
	require.NoError(t, os.Mkdir(at("used"), 0o700))
	require.NoError(t, os.WriteFile(at("used", "countersign.yaml"), []byte("# mine\n"), 0o600))
	fails(t, in("used"), "nothing was changed", append(restore, mailed)...)
	require.NoDirExists(t, at("used", "keys"))
	whole := read(at("keys.tar"))
	fails(t, in("new"), "is damaged", "restore", at("b.dump"), "--keys", write(t, "cut.tar", whole[:len(whole)-1024]))
	fails(t, in("new"), "has no checkpoint signed by", append(restore, at("used", "countersign.yaml"))...)
	out := succeeds(t, in("new"), append(restore, mailed)...)
	require.Contains(t, out, "The restored tickets and the audit log verify.")
	require.True(t, strings.HasSuffix(read(at("new", "data-checkpoints", "checkpoints.txt")), newest))
	require.Equal(t, read(at("old", "keys", "keyset.json")), read(at("new", "keys", "keyset.json")))
	require.FileExists(t, at("new", ".gitignore"))
	succeeds(t, in("new"), "audit", "continue", "--reason", "drill")
	succeeds(t, in("new"), "audit", "export", "--out", at("evidence.tar"))
	succeeds(t, nil, "audit", "verify", at("evidence.tar"), "--key", at("new", "keys", "checkpoint.pub"), "--checkpoint", at("old", "data-checkpoints", "checkpoints.txt"))
}

// Logical replication leaves the sequences at their start.
func TestE2ERestoreInPlaceNeedsNoCheckpointFile(t *testing.T) {
	t.Parallel()
	b := newStaleBackup(t, "")
	require.NoError(t, os.Remove(b.file))
	runSQL(t, b.url, `SELECT setval(oid, 1, false) FROM pg_class WHERE relkind = 'S'`)
	env := servingEnv(b.url)
	env["COUNTERSIGN_CONFIG"] = b.config
	fails(t, env, "go together", "restore", "--in-place")
	require.Contains(t, succeeds(t, env, "restore", "--in-place", "--reason", "a snapshot"), b.ticket)
	s := serve(t, b.url, b.config)
	b.requireReady(t, s, `"calls":"log_held"`)
	succeeds(t, env, "audit", "continue", "--reason", "restored")
	s.state(t, b.ticket, "outcome_unknown")
	require.Empty(t, b.calls)
	s.state(t, s.submit(t, allowedRead), "succeeded")
}

func TestE2EProcessWithTheOldKeysetAsksForARetry(t *testing.T) {
	t.Parallel()
	up, _ := recorder(t, http.StatusOK)
	config, database := settings{upstream: up}.file(t), dbtest.Database(t)
	old := serve(t, database, config, "--no-workers")
	env := servingEnv(database)
	var err error
	env["KEYSET"], err = envelope.Rotate(dbtest.Keyset)
	require.NoError(t, err)
	s := served{running: launch(t, env, "serve", "--config", config, "--listen", "127.0.0.1:0")}
	s.base = "http://" + s.logged(t, "serving")["address"].(string)
	require.Equal(t, http.StatusServiceUnavailable, old.get(t, "/v1/tickets/"+s.submit(t, allowedRead)).status)
	fails(t, servingEnv(database), "the keyset lacks a key", "audit", "export", "--config", config, "--out", filepath.Join(t.TempDir(), "evidence.tar"))
}
