package cli

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/test/auditcheck"
)

// plainRestore loads a backup with the first installed pg_restore that can.
func plainRestore(t *testing.T, database, dump string) {
	t.Helper()
	var out []byte
	for _, dir := range embedded.ProgramDirs(os.Getenv) {
		more, err := exec.CommandContext(t.Context(), filepath.Join(dir, "pg_restore"), "--single-transaction", "--dbname", database, dump).CombinedOutput() //nolint:gosec // the test's
		if out = append(out, more...); err == nil {
			return
		}
	}
	t.Fatalf("pg_restore failed: %s", out)
}

func TestE2EOldDumpDoesNotRepeatACall(t *testing.T) {
	t.Parallel()
	auditcheck.Exempt(t, "it hides the tickets with a row policy")
	up, calls := recorder(t, http.StatusOK)
	dir, server := t.TempDir(), newPrivateServer(t, `CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`)
	file, old, latest := dir+"/checkpoints.txt", dir+"/old.dump", dir+"/latest.dump"
	config, live := publishing(t, settings{upstream: up}, file), dbtest.Database(t)
	call := map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"}
	env := servingEnv(live)
	env["COUNTERSIGN_CONFIG"], env["PATH"] = config, os.Getenv("PATH")
	stopService(t, serve(t, live, config).running)
	s := serve(t, live, config, "--no-workers")
	approved := s.submit(t, call)
	stopService(t, s.running)
	succeeds(t, env, "backup", "--out", old)
	s = serve(t, live, config)
	arrival(t, calls, "the call")
	s.state(t, approved, "succeeded")
	stopService(t, s.running)
	succeeds(t, env, "backup", "--out", latest)

	env["DATABASE_URL"] = dbtest.Empty(t)
	fails(t, env, "this installation had data", "migrate")
	moved := server.url(t, "shop_gate", "shop")
	env["DATABASE_URL"] = moved
	fails(t, env, "MIGRATE_DATABASE_URL", "restore", latest)
	env["MIGRATE_DATABASE_URL"] = server.url(t, "admin", "postgres")
	fails(t, env, "is not the latest backup", "restore", "--latest", old)
	keyset := env["KEYSET"]
	env["KEYSET"] = succeeds(t, nil, "keys", "encryption")
	fails(t, env, "nothing was restored", "restore", latest)
	env["KEYSET"] = keyset
	succeeds(t, env, "restore", "--latest", latest)
	delete(env, "MIGRATE_DATABASE_URL")

	require.NoError(t, os.Remove(file))
	s = serve(t, moved, config)
	s.state(t, s.submit(t, call), "succeeded")
	arrival(t, calls, "a call after restore --latest")
	stopService(t, s.running)
	runSQL(t, server.url(t, "", "shop"), `SELECT prepare_months(12)`)
	require.Contains(t, succeeds(t, env, "backup", "--out", dir+"/own.dump"), "2 tickets", "with the service's login")
	runSQL(t, server.url(t, "", "shop"), `CREATE POLICY hides ON tickets AS RESTRICTIVE USING (false)`)
	fails(t, env, "cannot read all of tickets", "backup", "--out", dir+"/partial.dump")

	runSQL(t, server.url(t, "", "postgres"), `CREATE DATABASE plain`)
	plainRestore(t, server.url(t, "", "plain"), old)
	require.NoError(t, os.Remove(file))
	env["DATABASE_URL"] = server.url(t, "shop_gate", "plain")
	s = serve(t, env["DATABASE_URL"], config)
	staleBackup{calls: calls}.requireReady(t, s, `"calls":"log_held"`)
	require.Contains(t, remoteFlags{Server: s.base}.otherStop(environment{ctx: t.Context(), getenv: func(string) string { return "" }}), "audit continue")
	succeeds(t, env, "audit", "continue", "--reason", "restored", "--file", file)
	s.state(t, approved, "outcome_unknown")
	require.Empty(t, calls, "the call was sent twice")
}

func TestE2EBackupWorksBeforeTheFirstStartAndNotInACopyOfAnOldFolder(t *testing.T) {
	t.Parallel()
	root := readableDir(t)
	dir, copied := root+"/original", root+"/copy"
	env := map[string]string{"PATH": os.Getenv("PATH")}
	require.NoError(t, os.Mkdir(dir, 0o755)) //nolint:gosec // Postgres may run as another user
	succeeds(t, env, "init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--listen", unusedAddress(t))
	env["COUNTERSIGN_CONFIG"] = dir + "/countersign.yaml"
	require.Contains(t, succeeds(t, env, "backup", "--out", root+"/b.dump"), "0 tickets")

	const script = `sed -i.bak "s|data_dir:.*|data_dir: $0/data|" "$0/countersign.yaml" && cp -a "$0" "$1"`
	require.NoError(t, exec.CommandContext(t.Context(), "sh", "-c", script, dir, copied).Run()) //nolint:gosec // the test's
	fails(t, env, "in another installation's folder", "migrate", "--config", copied+"/countersign.yaml")

	require.NoError(t, os.RemoveAll(dir+"/data"))
	fails(t, env, "run countersign restore", "migrate")
}
