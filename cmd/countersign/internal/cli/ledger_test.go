package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/jobs/ledger"
	"countersign/slack/emulator"
)

// publishing is a configuration that publishes checkpoints in a file, and sends receipts.
func publishing(t *testing.T, c settings, file string) string {
	t.Helper()
	path := c.file(t)
	text, err := os.ReadFile(path) //nolint:gosec // of this test
	require.NoError(t, err)
	changed := strings.Replace(string(text), "checkpoint_key: env:CHECKPOINT_KEY}", "checkpoint_key: env:CHECKPOINT_KEY, publish: {file: "+file+"}}", 1)
	changed = strings.Replace(changed, "  - name: billing\n", "  - name: billing\n    receipt: true\n", 1)
	require.NoError(t, os.WriteFile(path, []byte(changed), 0o600)) //nolint:gosec // of this test
	return path
}

func logKey(t *testing.T) audit.PublicKey {
	t.Helper()
	signer, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(t, err)
	key, err := audit.ParsePublicKey(signer.Public())
	require.NoError(t, err)
	return key
}

func TestE2EReceiptReachesUpstreamCallbackAndAPI(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	hook, callbacks := recorder(t, http.StatusNoContent)
	file := filepath.Join(t.TempDir(), "checkpoints.txt")
	s := serve(t, dbtest.Database(t), publishing(t, settings{upstream: up, origin: hook}, file))
	id := s.submit(t, map[string]any{
		"upstream": "billing", "method": "GET", "path": "/customers/42", "query": map[string]any{"full": "true"}, "callback": map[string]any{"url": hook + "/hook"},
	})
	before, err := audit.VerifyReceipt([]byte(arrival(t, calls, "the upstream call").header.Get("Countersign-Receipt")), logKey(t))
	require.NoError(t, err, "what the upstream was told, checked with the key of the log alone")
	require.Equal(t, approvals.EventExecuting, before.Event)
	require.Equal(t, id, before.TicketID)
	require.Nil(t, before.Result)

	var callback struct {
		Data struct {
			Evidence approvals.Evidence `json:"evidence"`
		} `json:"data"`
	}
	require.NoError(t, json.Unmarshal(arrival(t, callbacks, "the callback").body, &callback))
	after, err := audit.VerifyReceipt([]byte(callback.Data.Evidence.Receipt), logKey(t))
	require.NoError(t, err, "what the caller was told")
	require.Equal(t, approvals.EventSucceeded, after.Event)
	require.Equal(t, http.StatusOK, after.Result.Status)
	require.Equal(t, before.Call, after.Call)
	require.Equal(t, callback.Data.Evidence.Leaf, after.Leaf)

	var proven audit.Receipt
	require.Eventually(t, func() bool {
		got := s.get(t, "/v1/tickets/"+id+"/receipt")
		require.Equal(t, http.StatusOK, got.status, "%s", got.body)
		proven, err = audit.VerifyReceipt(got.body, logKey(t))
		require.NoError(t, err)
		return proven.Proven != nil
	}, commandLimit, 50*time.Millisecond, "the event is proven to be in the log")
	require.Equal(t, after.Leaf, proven.Leaf)

	var ticket struct {
		Evidence approvals.Evidence `json:"evidence"`
	}
	require.NoError(t, json.Unmarshal(s.get(t, "/v1/tickets/"+id).body, &ticket))
	shown, err := audit.OpenCheckpoint(ticket.Evidence.Checkpoint, logKey(t))
	require.NoError(t, err, "every answer has the last checkpoint")
	require.GreaterOrEqual(t, shown.Size, proven.Proven.Size)
}

func TestE2EDatabaseOlderThanACheckpointStopsCallsUntilAcknowledged(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	file := filepath.Join(t.TempDir(), "checkpoints.txt")
	config, database := publishing(t, settings{upstream: up}, file), dbtest.Database(t)
	call := map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"}
	work := func() {
		s := serve(t, database, config)
		id := s.submit(t, call)
		arrival(t, calls, "the upstream call")
		s.state(t, id, "succeeded")
		s.stop()
		require.Equal(t, 0, s.end(t, startLimit), s.stderr)
	}
	work()
	backup := dbtest.Copy(t, database)
	work()
	known, _, err := ledger.NewFile(file).Last(logKey(t))
	require.NoError(t, err)

	s := serve(t, backup, config)
	require.Contains(t, string(s.get(t, "/readyz").body), `"audit_log":"held"`)
	id := s.submit(t, call)
	require.Eventually(t, func() bool { return strings.Contains(s.stderr.String(), "a call is not made") }, commandLimit, 10*time.Millisecond, "it says so")
	require.Empty(t, calls)
	require.True(t, bytes.Contains(s.get(t, "/v1/tickets/"+id).body, []byte(`"state":"approved"`)))

	env := servingEnv(backup)
	r := launch(t, env, "audit", "continue", "--config", config, "--reason", "the backup was restored")
	require.Equal(t, 0, r.end(t, startLimit), r.stderr)
	require.Contains(t, r.stdout.String(), "the log continues as test/2")
	arrival(t, calls, "the upstream call")
	s.state(t, id, "succeeded")
	require.Contains(t, string(s.get(t, "/readyz").body), `"audit_log":"ok"`)
	next, _, err := ledger.NewFile(file).Last(logKey(t))
	require.NoError(t, err)
	require.Equal(t, "test/2", next.Origin)
	require.Equal(t, "test", known.Origin)
	r = launch(t, env, "audit", "continue", "--config", config, "--reason", "again")
	require.NotEqual(t, 0, r.end(t, startLimit))
	require.Contains(t, r.stderr.String(), "there is nothing to continue")
}

func TestE2ECheckpointsArePostedToAChannel(t *testing.T) {
	t.Parallel()
	slack := workspace(t)
	path := publishing(t, settings{slack: slack.BaseURL()}, filepath.Join(t.TempDir(), "checkpoints.txt"))
	text, err := os.ReadFile(path) //nolint:gosec // of this test
	require.NoError(t, err)
	changed := strings.Replace(string(text), "publish: {", "publish: {channel: \"#billing-approvals\", ", 1)
	require.NoError(t, os.WriteFile(path, []byte(changed), 0o600)) //nolint:gosec // of this test
	s := serve(t, dbtest.Database(t), path)
	s.submit(t, map[string]any{"upstream": "billing", "method": "PUT", "path": "/customers/42"}) // denied: an event
	told := card(t, slack, func(m emulator.Message) bool { return strings.Contains(m.Text, "— test ") })
	require.Contains(t, told.Text, "Signed audit log checkpoint")
}

// signerURL is the database as a login sees it that may sign the log, and nothing else.
func signerURL(t *testing.T, database string) string {
	t.Helper()
	return loginURL(t, database, "countersign_signer")
}

// loginURL is the database as a login sees it that is a member of these roles only.
func loginURL(t *testing.T, database, roles string) string {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	u, err := url.Parse(database)
	require.NoError(t, err)
	login := "login_of_" + strings.Trim(u.Path, "/")
	_, err = conn.Exec(t.Context(), `CREATE ROLE "`+login+`" LOGIN PASSWORD 'secret' IN ROLE `+roles)
	require.NoError(t, err)
	t.Cleanup(func() {
		conn, err := pgx.Connect(context.WithoutCancel(t.Context()), database)
		if err == nil {
			_, _ = conn.Exec(context.WithoutCancel(t.Context()), `DROP ROLE "`+login+`"`) // at the latest with the cluster
			_ = conn.Close(context.WithoutCancel(t.Context()))
		}
	})
	u.User = url.UserPassword(login, "secret")
	return u.String()
}

func TestE2ESeparateSignerWorksWithAMinimalLogin(t *testing.T) {
	t.Parallel()
	file, database := filepath.Join(t.TempDir(), "checkpoints.txt"), dbtest.Database(t)
	config := settings{}.file(t)
	text, err := os.ReadFile(config) //nolint:gosec // of this test
	require.NoError(t, err)
	apart := strings.Replace(string(text), "checkpoint_key: env:CHECKPOINT_KEY", "log_key: "+checkpointKey(t), 1)
	require.NoError(t, os.WriteFile(config, []byte(apart), 0o600)) //nolint:gosec // of this test
	s := serve(t, database, config)
	_, ok, err := ledger.NewFile(file).Last(logKey(t))
	require.NoError(t, err)
	require.False(t, ok, "the service cannot sign")

	env := map[string]string{"DATABASE_URL": signerURL(t, database), "COUNTERSIGN_CHECKPOINT_KEY": dbtest.CheckpointKey}
	sign := []string{"audit", "sign", "--file", file, "--event-key", dbtest.Signer(t).Public()}
	signer := launch(t, env, sign...)
	s.submit(t, map[string]any{"upstream": "billing", "method": "PUT", "path": "/customers/42"})
	require.Eventually(t, func() bool {
		c, ok, err := ledger.NewFile(file).Last(logKey(t))
		return err == nil && ok && c.Size > 0
	}, startLimit, 10*time.Millisecond, "the log is signed and published")
	signer.stop()
	require.Equal(t, 0, signer.end(t, startLimit), signer.stderr)
	once := command(t, env, append(sign, "--once")...)
	require.Equal(t, 0, once.code, once.stderr)
	require.NoError(t, os.Remove(file))
	once = command(t, env, append(sign, "--once")...)
	require.Equal(t, 0, once.code, once.stderr)
	replaced, err := os.Stat(file)
	require.NoError(t, err)
	require.NotZero(t, replaced.Size())
}

// Changing the event key, or restoring an older backup, does not change a ticket. Approved calls must not be lost.
func TestE2ECallSignedWithARetiredEventKeyWaitsUntilItIsConfigured(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	config, database := settings{upstream: up}.file(t), dbtest.Database(t)
	first := serve(t, database, config) // which vouches for the key
	first.stop()
	require.Equal(t, 0, first.end(t, startLimit), first.stderr)
	front := serve(t, database, config, "--no-workers")
	id := front.submit(t, map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"})
	front.stop()
	require.Equal(t, 0, front.end(t, startLimit), front.stderr)

	env := servingEnv(database)
	var err error
	env["EVENT_KEY"], _, err = audit.NewKey("test/events")
	require.NoError(t, err)
	next := launch(t, env, "serve", "--config", config, "--listen", "127.0.0.1:0")
	dbtest.Eventually(t, "it says why", func() bool { return strings.Contains(next.stderr.String(), "audit.event_keys") })
	require.Contains(t, next.stderr.String(), dbtest.Signer(t).ID())
	next.stop()
	require.Equal(t, 0, next.end(t, startLimit), next.stderr)
	require.Empty(t, calls)

	text, err := os.ReadFile(config) //nolint:gosec // of this test
	require.NoError(t, err)
	named := strings.Replace(string(text), "event_key: env:EVENT_KEY", "event_key: env:EVENT_KEY, event_keys: ["+dbtest.Signer(t).Public()+"]", 1)
	require.NoError(t, os.WriteFile(config, []byte(named), 0o600)) //nolint:gosec // of this test
	launch(t, env, "serve", "--config", config, "--listen", "127.0.0.1:0")
	require.Equal(t, id, arrival(t, calls, "the upstream call").header.Get("Idempotency-Key"))
}

func TestE2EExitingProcessLeavesNoUnsignedEvent(t *testing.T) {
	t.Parallel()
	for _, turn := range []string{"log", "log-signer"} {
		t.Run(turn, func(t *testing.T) {
			t.Parallel()
			database := dbtest.Database(t)
			pool := dbtest.PoolOf(t, database)
			other, err := pool.Begin(t.Context())
			require.NoError(t, err)
			defer other.Rollback(t.Context()) //nolint:errcheck // a test's
			_, err = other.Exec(t.Context(), `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, "countersign/"+turn)
			require.NoError(t, err)

			s := serve(t, database, settings{}.file(t))
			s.stop()
			busy, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			select {
			case <-s.done: // it has not waited
			case <-busy.Done():
			}
			require.NoError(t, other.Rollback(t.Context()))
			require.Equal(t, 0, s.end(t, startLimit), s.stderr)

			bundle := filepath.Join(t.TempDir(), "evidence.tar")
			require.Equal(t, 0, command(t, nil, "audit", "export", "--unrecorded", "--database-url", database, "--out", bundle).code)
			r := command(t, nil, "audit", "verify", bundle, "--key", checkpointKey(t))
			require.Equal(t, 0, r.code, "%s%s", r.stdout, s.stderr)
			lag, err := auditlog.NewLog(pool, nil).Lag(t.Context())
			require.NoError(t, err)
			require.Zero(t, lag.Unsigned)
		})
	}
}
