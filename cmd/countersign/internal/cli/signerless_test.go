package cli

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

// If the signer is absent after a database restart, the caller, the monitoring and the doctor all say so.
func TestE2EWaitForTheSignerIsReportedEverywhere(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	file, database := filepath.Join(t.TempDir(), "checkpoints.txt"), dbtest.Database(t)
	config := settings{upstream: up}.file(t)
	text, err := os.ReadFile(config) //nolint:gosec // of this test
	require.NoError(t, err)
	apart := strings.Replace(string(text), "checkpoint_key: env:CHECKPOINT_KEY", "log_key: "+checkpointKey(t), 1)
	require.NoError(t, os.WriteFile(config, []byte(apart), 0o600)) //nolint:gosec // of this test
	s := serve(t, database, config)
	signer := map[string]string{"DATABASE_URL": signerURL(t, database), "COUNTERSIGN_CHECKPOINT_KEY": dbtest.CheckpointKey}
	sign := func() *running {
		return command(t, signer, "audit", "sign", "--file", file, "--event-key", dbtest.Signer(t).Public(), "--once")
	}
	require.Equal(t, 0, sign().code)
	ready := func() (said struct {
		Calls    string `json:"calls"`
		AuditLog string `json:"audit_log"`
	},
	) {
		require.NoError(t, json.Unmarshal(s.get(t, "/readyz").body, &said))
		return said
	}
	dbtest.Eventually(t, "calls are made", func() bool { return ready().Calls == "made" })

	conn, err := pgx.Connect(t.Context(), database)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `UPDATE audit_status SET timeline = 'of before', passed_at = now() - interval '1 hour' WHERE part = 'signer'`)
	require.NoError(t, err)
	require.NoError(t, conn.Close(t.Context()))
	dbtest.Eventually(t, "the probe says so", func() bool { return ready().Calls == "log_unseen" })
	id := s.submit(t, map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"})
	require.Contains(t, string(s.get(t, "/v1/tickets/"+id).body), `"on_hold":"log_unseen"`)
	dbtest.Eventually(t, "it is a trouble once the signer has had its time", func() bool { return ready().AuditLog == "stopped" })
	env := servingEnv(database)
	doctor := command(t, env, "doctor", "--config", config, "--only", "database")
	require.Contains(t, doctor.stdout.String(), "has not checked the log since the database was started")
	require.Contains(t, doctor.stdout.String(), "countersign audit sign")
	env["COUNTERSIGN_URL"], env["COUNTERSIGN_KEY"] = s.base, apiKey
	require.Contains(t, command(t, env, "tickets", id).stdout.String(), "On hold")
	require.Empty(t, calls)

	require.Equal(t, 0, sign().code)
	arrival(t, calls, "the upstream call")
	dbtest.Eventually(t, "all is well", func() bool { return ready().Calls == "made" && ready().AuditLog == "ok" })
}
