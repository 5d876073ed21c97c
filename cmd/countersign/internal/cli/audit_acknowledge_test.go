package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/test/auditcheck"
)

// askingRule continues the rules with one under which bo is asked.
const askingRule = "  - {name: ask, match: {upstream: billing}, stages: [{name: security, need: [{from: [security], approvals: 1}]}]}\n"

// forge writes an unsigned ticket event as the database's owner, bypassing every guard.
func forge(t *testing.T, database, ticket string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	_, err = conn.Exec(t.Context(), `SET session_replication_role = replica;
		INSERT INTO audit_events (ticket_id, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, state, data, canon, prev_hash, hash, key_id, signature)
		SELECT ticket_id, seq + 1, type, at, actor_kind, 'somebody', actor_via, actor_ref, state, data, canon || 'x', hash, sha256('\x00' || canon || 'x'), key_id, signature
		FROM ticket_events WHERE ticket_id = '`+ticket+`' ORDER BY seq DESC LIMIT 1;
		UPDATE tickets t SET version = e.seq, head_hash = e.hash FROM audit_events e WHERE t.id = e.ticket_id AND e.seq = t.version + 1`)
	require.NoError(t, err)
}

func TestE2ELogStoppedByAForgedEventContinuesAfterAcknowledgement(t *testing.T) {
	t.Parallel()
	auditcheck.Exempt(t, "it forges an event")
	file, database := filepath.Join(t.TempDir(), "checkpoints.txt"), dbtest.Database(t)
	config := publishing(t, settings{more: askingRule}, file)
	s := serve(t, database, config)
	id := s.submit(t, map[string]any{"upstream": "billing", "method": "POST", "path": "/refunds"})
	forge(t, database, id)
	got := s.do(t, "POST", "/v1/tickets/"+id+"/cancel", []byte(`{"reason": "not needed"}`))
	require.Equal(t, 200, got.status, "%s", got.body)
	ready := func(want string) {
		require.Eventually(t, func() bool { return strings.Contains(string(s.get(t, "/readyz").body), want) }, startLimit, 50*time.Millisecond, want)
	}
	ready(`"audit_log":"stopped"`)

	env := servingEnv(database)
	acknowledge := []string{"audit", "acknowledge", "--config", config, "--reason", "a stolen login", id}
	command(t, env, append(acknowledge, "1")...).requireRefused(t, exitFailed, "nothing is known to be wrong")
	command(t, env, append(acknowledge, "9")...).requireRefused(t, exitFailed, "there is no event 9")
	r := command(t, env, append(acknowledge, "2")...)
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stdout.String(), "the log has resumed")
	ready(`"audit_log":"ok"`)
	s.stop()
	require.Equal(t, 0, s.end(t, startLimit), s.stderr)

	env["COUNTERSIGN_CONFIG"] = config
	bundle := filepath.Join(t.TempDir(), "evidence.tar")
	require.Equal(t, 0, command(t, env, "audit", "export", "--out", bundle).code)
	published, err := os.ReadFile(file) //nolint:gosec // the test chose it
	require.NoError(t, err)
	saved := write(t, "saved.txt", strings.ReplaceAll(strings.TrimSpace(string(published)), "\n", "\r\n")) // as on Windows
	r = command(t, nil, "audit", "verify", bundle, "--key", checkpointKey(t), "--checkpoint", saved)
	require.Equal(t, 0, r.code, "%s%s", r.stdout, r.stderr)
	require.Contains(t, r.stdout.String(), "event 2 of "+id+" is not genuine")
	require.Contains(t, r.stdout.String(), "a stolen login")
	r = command(t, env, "doctor", "--deep", "--only", "database")
	require.NotContains(t, r.stdout.String(), id, "it is known")

	forge(t, database, id)
	bundle += "2"
	require.Equal(t, 0, command(t, env, "audit", "export", "--out", bundle).code)
	require.Equal(t, exitTampered, command(t, nil, "audit", "verify", bundle, "--key", checkpointKey(t)).code, "the next is not")
}
