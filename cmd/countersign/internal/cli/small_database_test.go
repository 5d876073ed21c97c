package cli

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/embedded"
	"countersign/test/ports"
)

// readableDir returns a directory that a server's own account can enter.
func readableDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, d := range []string{filepath.Dir(dir), dir} {
		require.NoError(t, os.Chmod(d, 0o755)) //nolint:gosec // a test's directory
	}
	return dir
}

// smallServer starts a Postgres with this max_connections, a migrated database gate, and its login gate.
func smallServer(t *testing.T, maxConnections int) privateServer {
	t.Helper()
	pg, err := embedded.Start(t.Context(), embedded.Config{
		Dir: readableDir(t), Fast: true, Throwaway: true, MaxConnections: maxConnections, Logger: slog.New(slog.DiscardHandler),
		Getenv: func(name string) string { return map[bool]string{true: os.Getenv(name)}[name != "DATABASE_URL"] },
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pg.Stop(context.WithoutCancel(t.Context()))) })
	server := privateServer(pg.URL.Reveal())
	runSQL(t, string(server), `CREATE DATABASE gate`)
	runSQL(t, string(server), `CREATE ROLE gate LOGIN PASSWORD 'secret'`)
	server.migrate(t, "", "gate", "--login", "gate")
	runSQL(t, string(server), `GRANT countersign_app, countersign_integrator, countersign_signer TO gate`)
	return server
}

// pgBouncer starts PgBouncer in front of the database gate, and returns the URL through it.
func pgBouncer(t *testing.T, server privateServer, settings string) string {
	t.Helper()
	behind, err := pgx.ParseConfig(string(server))
	require.NoError(t, err)
	through := url.URL{Scheme: "postgres", User: url.UserPassword("gate", "secret"), Host: ports.Reserve(t), Path: "/gate", RawQuery: "sslmode=disable"}
	ini := filepath.Join(readableDir(t), "pgbouncer.ini")
	require.NoError(t, os.WriteFile(ini, fmt.Appendf(nil, "[databases]\n* = host=%s port=%d user=gate password=secret\n"+ //nolint:gosec // another account reads it
		"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\nunix_socket_dir =\nauth_type = any\n%s\n",
		behind.Host, behind.Port, through.Port(), settings), 0o644))
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program = "/usr/sbin/pgbouncer" // not on an ordinary user's PATH on Debian
	}
	args := []string{ini}
	if os.Geteuid() == 0 {
		args = append(args, "--user", "nobody")
	}
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), program, args...) //nolint:gosec // a fixed program
	require.NoError(t, cmd.Start(), "make test-long installs PgBouncer")
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	dbtest.Eventually(t, "PgBouncer listens", func() bool {
		conn, err := pgx.Connect(t.Context(), through.String())
		return err == nil && conn.Close(t.Context()) == nil
	})
	return through.String()
}

// workUnderLoad serves from database, and takes one ticket from card to callback while others flood the service.
// The test reads as the superuser, so that it takes none of the service's connections.
func workUnderLoad(t *testing.T, server privateServer, database, moreConfig string) *hot {
	t.Helper()
	h := &hot{slack: workspace(t), database: server.url(t, "", "gate")}
	h.policy.slack = h.slack.BaseURL()
	h.policy.upstream, h.calls = recorder(t, http.StatusOK)
	h.policy.origin, h.callbacks = recorder(t, http.StatusNoContent)
	h.path = write(t, "countersign.yaml", h.policy.yaml()+moreConfig)
	h.served = serve(t, database, h.path)
	h.slack.SetInteractionsURL(h.base + "/slack/interactions")
	go func() {
		for {
			select {
			case <-h.calls:
			case <-t.Context().Done():
				return
			}
		}
	}()
	var load sync.WaitGroup
	for range 32 {
		load.Go(func() {
			for range 8 {
				assert.Equal(t, http.StatusOK, h.get(t, "/proxy/billing/customers/42").status)
				assert.Equal(t, http.StatusOK, h.get(t, "/v1/tickets").status)
			}
		})
	}
	id := h.refund(t, nil)
	h.approve(t, "U02BO", h.asked(t, id, 1))
	h.state(t, id, "succeeded")
	arrival(t, h.callbacks, "the callback")
	load.Wait()
	dbtest.Eventually(t, "the audit log is integrated and signed", func() bool {
		done, err := queryText(t, h.database, `SELECT (NOT EXISTS (SELECT FROM audit_pending) AND EXISTS (SELECT FROM audit_checkpoints))::text`)
		return err == nil && done == "true"
	})
	return h
}

func (h *hot) doctorSays(t *testing.T, database string) string {
	t.Helper()
	return command(t, servingEnv(database), "doctor", "--config", h.path, "--only", "database", "--only", "slack").stdout.String()
}

func TestE2ESmallDatabase(t *testing.T) {
	t.Parallel()
	t.Run("EverythingWorksWithTenConnections", func(t *testing.T) {
		t.Parallel()
		server := smallServer(t, 30)
		runSQL(t, string(server), `ALTER ROLE gate CONNECTION LIMIT 10`)
		h := workUnderLoad(t, server, server.url(t, "gate", "gate"), "database: {max_connections: 10}\n")
		require.NotContains(t, h.stderr.String(), "too many connections")
	})
	t.Run("DefaultFitsMaxConnectionsOf25", func(t *testing.T) {
		t.Parallel()
		server := smallServer(t, 25)
		database := server.url(t, "gate", "gate")
		h := workUnderLoad(t, server, database, "")
		// 22 are not reserved. The doctor subtracts connections of this test that are still closing.
		require.Regexp(t, `the service may open 16 connections, and max_connections allows (1[6-9]|2[0-2])\b`, h.doctorSays(t, database))
		h.path = write(t, "large.yaml", h.policy.yaml()+"database: {max_connections: 40}\n")
		require.Regexp(t, `set database.max_connections to (1[6-9]|2[0-2]) or less`, h.doctorSays(t, database))
	})
	t.Run("DefaultFitsPgBouncer", func(t *testing.T) {
		t.Parallel()
		server := smallServer(t, 100)
		database := pgBouncer(t, server, "")
		h := workUnderLoad(t, server, database, "")
		require.Contains(t, h.doctorSays(t, database), "the pooler serves that many")
		h.path = write(t, "large.yaml", h.policy.yaml()+"database: {max_connections: 40}\n")
		require.Regexp(t, `the pooler's pool size allows only [12]\d`, h.doctorSays(t, database), "the service connects while the doctor counts")
	})
	t.Run("OtherPoolerModesAreRefused", func(t *testing.T) {
		t.Parallel()
		server, config := smallServer(t, 30), settings{}.file(t)
		for _, mode := range []string{"pool_mode = transaction", "pool_mode = transaction\nserver_round_robin = 1", "pool_mode = statement"} {
			env := servingEnv(pgBouncer(t, server, mode))
			for _, args := range [][]string{{"serve", "--config", config, "--listen", "127.0.0.1:0"}, {"doctor", "--config", config, "--only", "database"}, {"migrate"}} {
				r := command(t, env, args...)
				require.NotZero(t, r.code, "%s, %s", mode, args[0])
				require.Contains(t, r.stdout.String()+r.stderr.String(), "set pool_mode = session", "%s, %s", mode, args[0])
			}
		}
	})
}
