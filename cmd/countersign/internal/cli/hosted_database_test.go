package cli

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/embedded"
)

// hostedServer starts a Postgres with the settings and roles that setup gives it. Its administrator is no superuser.
func hostedServer(t *testing.T, setup ...string) privateServer {
	t.Helper()
	config := embedded.Config{
		Dir: readableDir(t), Logger: slog.New(slog.DiscardHandler),
		Getenv: func(name string) string { return map[bool]string{true: os.Getenv(name)}[name != "DATABASE_URL"] },
	}
	pg, err := embedded.Start(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pg.Stop(context.WithoutCancel(t.Context()))) })
	for _, sql := range append([]string{`CREATE ROLE admin LOGIN CREATEROLE CREATEDB PASSWORD 'secret'`}, setup...) {
		runSQL(t, pg.URL.Reveal(), sql)
	}
	require.NoError(t, pg.Stop(t.Context())) // cluster_name needs a restart
	pg, err = embedded.Start(t.Context(), config)
	require.NoError(t, err)
	return privateServer(pg.URL.Reveal())
}

// initAndMove runs init and backup on one server, and restores on another. It returns init's folder and output, and all
// that was sent to each server.
func initAndMove(t *testing.T, suffix string, setup ...string) (dir, output, toFirst, toSecond string) {
	t.Helper()
	connect := func() (func(login, password, database string) string, *buffer) {
		u, err := url.Parse(string(hostedServer(t, setup...)))
		require.NoError(t, err)
		address, sent := tenantPooler(t, u.Host, suffix)
		return func(login, password, database string) string {
			return "postgres://" + url.UserPassword(login+suffix, password).String() + "@" + address + "/" + database + "?sslmode=disable"
		}, sent
	}
	first, sentFirst := connect()
	second, sentSecond := connect()
	dir = t.TempDir()
	env := map[string]string{"MIGRATE_DATABASE_URL": first("admin", "secret", "postgres"), "PATH": os.Getenv("PATH")}
	r := command(t, env, "init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop")
	require.Zero(t, r.code, "%s%s", r.stdout, r.stderr)
	env["COUNTERSIGN_CONFIG"] = filepath.Join(dir, "countersign.yaml")
	succeeds(t, env, "backup", "--out", dir+"/b.dump")
	env["MIGRATE_DATABASE_URL"] = second("admin", "secret", "postgres")
	env["DATABASE_URL"] = second("moved_gate", `it's a \ password`, "moved")
	succeeds(t, env, "restore", "--latest", dir+"/b.dump")
	succeeds(t, env, "doctor", "--only", "database")
	return dir, r.stdout.String(), sentFirst.String(), sentSecond.String()
}

func TestE2ENeonGetsPlainPasswords(t *testing.T) {
	t.Parallel()
	_, output, toFirst, toSecond := initAndMove(t, "",
		`CREATE ROLE neon_superuser CREATEDB CREATEROLE BYPASSRLS IN ROLE pg_read_all_data, pg_write_all_data, pg_monitor`,
		`GRANT neon_superuser TO admin`, `ALTER SYSTEM SET fsync = off`)
	require.Regexp(t, `CREATE ROLE shop_gate LOGIN PASSWORD '[A-Z2-7]{26}'`, toFirst)
	require.Contains(t, toSecond, `CREATE ROLE moved_gate LOGIN PASSWORD E'it''s a \\ password'`)
	require.NotContains(t, toFirst+toSecond, "SCRAM-SHA-256$")
	require.Contains(t, output, "cannot tell whether a failover can lose commits: Neon")
}

func TestE2ESupabaseGetsNoGrantToCurrentUser(t *testing.T) {
	t.Parallel()
	dir, output, toFirst, toSecond := initAndMove(t, ".project", `CREATE ROLE supabase_admin SUPERUSER`, `ALTER SYSTEM SET cluster_name = 'main'`)
	require.Contains(t, toSecond, "GRANT countersign_owner TO admin")
	require.Empty(t, regexp.MustCompile(`(?i)(TO|FROM|ROLE) (CURRENT_USER|SESSION_USER|CURRENT_ROLE)`).FindString(toFirst+toSecond))
	require.Contains(t, toFirst, "PASSWORD 'SCRAM-SHA-256$")
	require.Contains(t, output, "cannot tell whether a failover can lose commits")
	config, err := os.ReadFile(filepath.Join(dir, "countersign.yaml")) //nolint:gosec // of this test
	require.NoError(t, err)
	require.Contains(t, string(config), "database: {max_connections: 10}")
}

func TestE2EOtherServersWithThoseSettingsStayUnsafe(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{"fsync = off": "fsync is off", "cluster_name = 'main'": `the cluster "main" has no synchronous standby`} {
		server := hostedServer(t, "ALTER SYSTEM SET "+setting)
		r := command(t, map[string]string{"MIGRATE_DATABASE_URL": server.url(t, "admin", "postgres")},
			"init", "--dir", t.TempDir(), "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop")
		require.Contains(t, r.stdout.String(), want)
	}
}

func TestE2EInitAdvisesCreateRoleOnlyForAMissingPrivilege(t *testing.T) {
	t.Parallel()
	server := newPrivateServer(t, `CREATE ROLE weak LOGIN CREATEDB PASSWORD 'secret'`,
		`CREATE ROLE frozen LOGIN CREATEDB CREATEROLE PASSWORD 'secret'`, `ALTER ROLE frozen SET default_transaction_read_only = on`)
	for login, advised := range map[string]bool{"weak": true, "frozen": false} {
		r := command(t, map[string]string{"MIGRATE_DATABASE_URL": server.url(t, login, "postgres")},
			"init", "--dir", t.TempDir(), "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop")
		require.Contains(t, r.stderr.String(), "create the login")
		require.Equal(t, advised, strings.Contains(r.stderr.String(), "CREATEROLE"), r.stderr)
	}
}

func TestE2EInitFitsThePoolOfAPooler(t *testing.T) {
	t.Parallel()
	server := smallServer(t, 100)
	runSQL(t, string(server), `ALTER ROLE gate SUPERUSER`) // the pooler logs in as gate for each client
	dir := t.TempDir()
	r := command(t, map[string]string{"MIGRATE_DATABASE_URL": pgBouncer(t, server, "default_pool_size = 17\nquery_wait_timeout = 2")},
		"init", "--dir", dir, "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop")
	require.Zero(t, r.code, "%s%s", r.stdout, r.stderr)
	require.Contains(t, r.stdout.String(), "the service may open 12 connections, and the pooler serves that many")
}

// The address 0.0.0.0 reaches this machine, but is not a loopback address.
func TestE2EADatabaseOnAnotherHostIsVerifiedByDefault(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	dir := t.TempDir()
	run := func(server privateServer, variable string, args ...string) (string, error) {
		admin := strings.NewReplacer("127.0.0.1", "0.0.0.0", "?sslmode=disable", "").Replace(server.url(t, "admin", "postgres"))
		cmd := exec.CommandContext(t.Context(), self, args...) //nolint:gosec // the test binary
		cmd.Dir = dir
		cmd.Env = []string{asCountersign + "=1", "PATH=" + os.Getenv("PATH"), "MIGRATE_DATABASE_URL=" + admin, variable}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	setup := []string{"init", "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop"}
	plain := hostedServer(t)
	out, err := run(plain, "PGSSLMODE=", setup...)
	require.Error(t, err)
	require.Contains(t, out, "write sslmode=disable")
	out, err = run(plain, "PGSSLMODE=disable", append(setup, "--dir", "plain")...)
	require.NoError(t, err, out)
	out, err = run(plain, "PGSSLMODE=", "doctor", "--only", "database", "--config", "plain/countersign.yaml")
	require.NoError(t, err, "init keeps the mode: %s", out)

	ca := issue(t, nil, 1, time.Hour)
	leaf := issue(t, ca, 2, time.Hour)
	secure := hostedServer(t, saveOnServer("server.crt", leaf.certPEM), saveOnServer("server.key", leaf.keyPEM), `ALTER SYSTEM SET ssl = on`)
	roots := write(t, "roots.pem", ca.certPEM)
	for _, args := range [][]string{setup, {"doctor", "--only", "database"}, {"backup", "--out", "a.dump"}, {"audit", "export", "--out", "a.tar"}} {
		out, err = run(secure, "SSL_CERT_FILE=", args...)
		require.Error(t, err, args)
		require.Contains(t, out, "add sslrootcert=", args)
		out, err = run(secure, "SSL_CERT_FILE="+roots, args...)
		require.NoError(t, err, out)
	}
}

// saveOnServer returns SQL that writes a file into the server's data directory.
func saveOnServer(name, text string) string {
	return `COPY (SELECT unnest(string_to_array(rtrim('` + text + `', chr(10)), chr(10)))) TO PROGRAM 'umask 077; cat > ` + name + `'`
}

// libpq, unlike pgx, does not read the system's CAs by default.
func TestE2EBackupVerifiesTheServerWithTheSystemsCAs(t *testing.T) {
	t.Parallel()
	source := httptest.NewTLSServer(nil) // its certificate names 127.0.0.1
	source.Close()
	key, err := x509.MarshalPKCS8PrivateKey(source.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw}))
	server := hostedServer(t, saveOnServer("server.crt", certificate), saveOnServer("server.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))),
		`ALTER SYSTEM SET ssl = on`)
	admin := strings.Replace(server.url(t, "admin", "postgres"), "sslmode=disable", "sslmode=verify-full", 1)
	dbtest.Eventually(t, "the server has TLS", func() bool {
		on, _ := queryText(t, string(server), `SHOW ssl`)
		return on == "on"
	})
	self, err := os.Executable()
	require.NoError(t, err)
	dir := t.TempDir()
	run := func(roots string, args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), self, args...) //nolint:gosec // the test binary
		cmd.Dir = dir
		cmd.Env = []string{asCountersign + "=1", "PATH=" + os.Getenv("PATH"), "MIGRATE_DATABASE_URL=" + admin, "SSL_CERT_FILE=" + roots}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	setup := []string{"init", "--upstream", "shop=http://127.0.0.1:9", "--database-name", "shop"}
	out, err := run("", setup...)
	require.Error(t, err)
	require.Contains(t, out, "add sslrootcert=")
	roots := write(t, "roots.pem", certificate)
	out, err = run(roots, setup...)
	require.NoError(t, err, out)
	out, err = run(roots, "backup", "--out", "b.dump")
	require.NoError(t, err, out)
	out, _ = run("", "doctor", "--only", "database")
	require.Contains(t, out, "add sslrootcert=")
	require.NotContains(t, out, "no Postgres server responded")

	// Anyone can get a certificate from the system's CAs, so no mode skips the name with those.
	byAddress := admin
	for _, mode := range []string{"verify-full", "verify-ca", "verify-ca&sslrootcert=system"} {
		admin = strings.NewReplacer("127.0.0.1", "localhost", "verify-full", mode).Replace(byAddress)
		out, err = run(roots, "backup", "--out", "other-name.dump")
		require.Error(t, err, mode)
		require.Contains(t, out, `Connect to the certificate's name, "example.com". If the provider has its own CA, add sslrootcert=`, mode)
		require.NotContains(t, out, "write sslmode=verify-ca", mode)
	}
	admin = strings.Replace(byAddress, "verify-full", "verify-ca", 1)
	out, err = run(roots, "backup", "--out", "verify-ca.dump")
	require.NoError(t, err, out)
	admin = byAddress

	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.pem"), []byte(certificate), 0o600))
	admin += "&sslrootcert=ca.pem"
	out, err = run("", "init", "--dir", "second", "--upstream", "shop=http://127.0.0.1:9", "--database-name", "second")
	require.NoError(t, err, out)
	require.NoError(t, os.Remove(filepath.Join(dir, "ca.pem")))
	require.NoError(t, os.Rename(filepath.Join(dir, "second"), filepath.Join(dir, "moved folder")))
	admin = strings.Replace(admin, "ca.pem", "keys/database-ca.pem", 1)
	out, err = run("", "backup", "--config", "moved folder/countersign.yaml", "--out", "second.dump", "--keys", "second.tar")
	require.NoError(t, err, "the CA moves with the folder: %s", out)
	require.Regexp(t, `database TLS +.*keys/database-ca.pem`, out)
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "moved folder")))
	runSQL(t, string(server), `DROP DATABASE second WITH (FORCE)`)
	out, err = run("", "restore", "second.dump", "--keys", "second.tar", "--config", "restored/countersign.yaml")
	require.NoError(t, err, "the CA is in the archive: %s", out)
	out, err = run("", "check", "--config", "restored/countersign.yaml")
	require.NoError(t, err, out)
	require.NotContains(t, out, "DATABASE_URL")

	dir, admin = filepath.Join(dir, "restored"), strings.Replace(admin, "127.0.0.1", "localhost", 1) // which the certificate does not name
	out, err = run("", "backup", "--out", "third.dump")
	require.Error(t, err)
	require.Regexp(t, `the certificate's name, "example.com".*sslmode=verify-ca`, out)
	admin = strings.Replace(admin, "verify-full", "verify-ca", 1)
	out, err = run("", "backup", "--out", "third.dump")
	require.NoError(t, err, out)
}
