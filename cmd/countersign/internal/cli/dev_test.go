package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// openDir is a directory that the database's account can reach: t.TempDir keeps its parent
// shut.
func openDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(dir), 0o711)) //nolint:gosec // entered by another account on purpose
	return dir
}

// announced is the first line of dev.
func announced(t *testing.T, r *running) map[string]string {
	t.Helper()
	var got map[string]string
	require.Eventually(t, func() bool {
		select {
		case <-r.done:
			require.FailNowf(t, "dev ended early", "code %d, stderr:\n%s", r.code, r.stderr)
		default:
		}
		lines := r.stdout.lines()
		return len(lines) > 1 && json.Unmarshal([]byte(lines[0]), &got) == nil
	}, startLimit, 10*time.Millisecond, "dev says where everything is")
	return got
}

// listed asks for the tickets with a key and returns the status.
func listed(t *testing.T, base, key string) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/v1/tickets", nil)
	require.NoError(t, err)
	req.Header.Set("Authorization", "Bearer "+key)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

func TestE2EFreshStartsOverUnlessDevIsRunning(t *testing.T) {
	t.Parallel()
	dir := openDir(t)
	first := launch(t, nil, "dev", "--json", "--port", "0", "--dir", dir)
	at := announced(t, first)
	require.Equal(t, http.StatusOK, listed(t, at["api"], at["api_key"]))

	second := command(t, nil, "dev", "--json", "--port", "0", "--dir", dir, "--fresh")
	second.requireRefused(t, exitFailed, "in use", dir, "--dir", "--port 0")
	require.Equal(t, http.StatusOK, listed(t, at["api"], at["api_key"]), "the running one has not lost its database")
	require.FileExists(t, filepath.Join(dir, "keys.json"))
	require.Eventually(t, func() bool {
		info, err := os.Stat(filepath.Join(dir, "audit-checkpoints.txt"))
		return err == nil && info.Size() > 0
	}, startLimit, 10*time.Millisecond, "a checkpoint")
	bundle := filepath.Join(t.TempDir(), "evidence.tar")
	require.Equal(t, 0, command(t, nil, "audit", "export", "--unrecorded", "--database-url", at["database_url"], "--out", bundle).code)
	verified := command(t, nil, "audit", "verify", bundle, "--key", at["log_key"])
	require.Equal(t, 0, verified.code, "what dev printed is the key of its log: %s", verified.stderr)
	first.stop()
	require.Equal(t, 0, first.end(t, 15*time.Second), first.stderr)

	over := launch(t, nil, "dev", "--json", "--port", "0", "--dir", dir, "--fresh")
	now := announced(t, over)
	require.NotEqual(t, at["api_key"], now["api_key"], "a new start has new keys")
	require.Equal(t, http.StatusUnauthorized, listed(t, now["api"], at["api_key"]))
	over.stop()
	require.Equal(t, 0, over.end(t, 15*time.Second), over.stderr)
	require.NotContains(t, over.stderr.String(), "not signed", "its log is another one, not the old one gone back in time")
}

func TestE2EDevRestartPrintsOnlyNewEvents(t *testing.T) {
	t.Parallel()
	dir := openDir(t)
	start := func() (*running, map[string]string) {
		r := launch(t, nil, "dev", "--json", "--port", "0", "--dir", dir)
		return r, announced(t, r)
	}
	asked := func(r *running) {
		require.Eventually(t, func() bool { return strings.Contains(r.stdout.String(), `"ticket.notified"`) }, startLimit, 10*time.Millisecond, "the card is there")
	}
	first, at := start()
	env := map[string]string{"COUNTERSIGN_URL": at["api"], "COUNTERSIGN_KEY": at["api_key"]}
	require.Equal(t, 0, command(t, env, "submit", "billing", "POST", "/refunds").code)
	asked(first)
	require.Contains(t, first.stdout.String(), `"ticket.created"`)
	first.stop()
	require.Equal(t, 0, first.end(t, startLimit), first.stderr)

	again, _ := start()
	asked(again) // the local Slack has forgotten its cards: they are posted again
	require.NotContains(t, again.stdout.String(), `"ticket.created"`, "that was printed by the first")
	again.stop()
	require.Equal(t, 0, again.end(t, startLimit), again.stderr)
}

func TestE2EServiceRestartsItsEmbeddedDatabase(t *testing.T) {
	t.Parallel()
	dir := openDir(t)
	r := launch(t, nil, "dev", "--json", "--port", "0", "--dir", dir)
	at := announced(t, r)
	require.Equal(t, http.StatusOK, listed(t, at["api"], at["api_key"]), "it serves")
	noted, err := filepath.Glob(filepath.Join(dir, "*", "*", "postmaster.pid"))
	require.NoError(t, err)
	require.Len(t, noted, 1)
	text, err := os.ReadFile(noted[0])
	require.NoError(t, err)
	first, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(first)
	require.NoError(t, err)
	postmaster, err := os.FindProcess(pid)
	require.NoError(t, err)
	require.NoError(t, postmaster.Signal(syscall.SIGKILL), "the kernel does this when memory is short")
	dbtest.Eventually(t, "Postgres is restarted", func() bool {
		return strings.Contains(r.stderr.String(), "the embedded Postgres is running again")
	})
	require.Contains(t, r.stderr.String(), "the embedded Postgres has stopped")
	dbtest.Eventually(t, "it serves again", func() bool { return listed(t, at["api"], at["api_key"]) == http.StatusOK })
	r.stop()
	require.Equal(t, 0, r.end(t, startLimit), r.stderr)
}

func TestE2EDevSaysWhatItNeedsWhenAPortIsTaken(t *testing.T) {
	t.Parallel()
	_, port := holdPort(t)
	r := command(t, nil, "dev", "--port", port, "--dir", openDir(t))
	r.requireRefused(t, exitFailed, "127.0.0.1:"+port, "in use", "--port")
}
