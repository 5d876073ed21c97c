package cli

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// tenantPooler takes only logins that end in a suffix, and removes that, as Supabase's pooler does. It records all that
// clients send.
func tenantPooler(t *testing.T, target, suffix string) (address string, sent *buffer) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	sent = &buffer{}
	var running sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); running.Wait() })
	serve := func(client net.Conn) {
		defer client.Close() //nolint:errcheck // a test's
		first, _ := pgproto3.NewBackend(client, client).ReceiveStartupMessage()
		startup, ok := first.(*pgproto3.StartupMessage)
		if !ok || !strings.HasSuffix(startup.Parameters["user"], suffix) {
			return
		}
		startup.Parameters["user"] = strings.TrimSuffix(startup.Parameters["user"], suffix)
		message, _ := startup.Encode(nil)
		server, err := new(net.Dialer).DialContext(t.Context(), "tcp", target)
		if err != nil {
			return
		}
		defer server.Close() //nolint:errcheck // a test's
		running.Go(func() { _, _ = io.Copy(client, server); _ = client.Close() })
		_, _ = io.Copy(server, io.MultiReader(bytes.NewReader(message), io.TeeReader(client, sent)))
	}
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { serve(client) })
		}
	})
	return listener.Addr().String(), sent
}

func TestE2EInitAndRestoreBehindATenantPoolerSendNoPassword(t *testing.T) {
	t.Parallel()
	server, dir := newPrivateServer(t, `CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`), t.TempDir()
	u, err := url.Parse(string(server))
	require.NoError(t, err)
	pooler, sent := tenantPooler(t, u.Host, ".project")
	through := func(login, database string) string {
		return "postgres://" + login + "@" + pooler + "/" + database + "?sslmode=disable"
	}
	env := map[string]string{"MIGRATE_DATABASE_URL": through("admin.project:secret", "postgres"), "PATH": os.Getenv("PATH")}
	succeeds(t, env, "init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop")
	env["COUNTERSIGN_CONFIG"] = filepath.Join(dir, "countersign.yaml")
	succeeds(t, env, "doctor", "--only", "database")
	file, err := os.ReadFile(filepath.Join(dir, "countersign.env")) //nolint:gosec // of this test
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(file), "shop_gate.project:")
	require.True(t, found)
	password, _, _ := strings.Cut(rest, "@")
	require.NotContains(t, sent.String(), password)

	succeeds(t, env, "backup", "--out", dir+"/b.dump")
	env["DATABASE_URL"] = through("moved_gate.project:"+url.QueryEscape("Zoë's-password"), "moved")
	succeeds(t, env, "restore", "--latest", dir+"/b.dump")
	succeeds(t, env, "doctor", "--only", "database")
	require.Contains(t, sent.String(), "CREATE ROLE moved_gate")
	require.NotContains(t, sent.String(), "s-password")
}

func TestE2EExportReadsThePrimaryWhileTheReplicaIsDown(t *testing.T) {
	t.Parallel()
	env := servingEnv(dbtest.Database(t))
	env["READ_DATABASE_URL"] = "postgres://gate@" + unusedAddress(t) + "/countersign"
	out := filepath.Join(t.TempDir(), "evidence.tar")
	r := command(t, env, "audit", "export", "--config", settings{}.file(t), "--out", out)
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stderr.String(), "reading from the primary")
	require.FileExists(t, out)
}

func TestServeNamesTheMissingEnvFile(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), self, "serve") //nolint:gosec // the test binary
	cmd.Dir, cmd.Env = filepath.Dir(write(t, "countersign.yaml", "")), []string{asCountersign + "=1"}
	out, err := cmd.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "countersign.env is missing")
}
