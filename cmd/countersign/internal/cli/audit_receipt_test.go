package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/dbtest"
)

func TestReceiptIsVerifiedAndComparedWithTheLog(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	dir, url := t.TempDir(), dbtest.Database(t)
	config := publishing(t, settings{upstream: up}, filepath.Join(dir, "checkpoints.txt"))
	s := serve(t, url, config)
	id := s.submit(t, map[string]any{"upstream": "billing", "method": "GET", "path": "/customers/42"})
	receipt := arrival(t, calls, "the upstream call").header.Get("Countersign-Receipt")
	s.state(t, id, "succeeded")
	s.stop()
	require.Equal(t, 0, s.end(t, startLimit), s.stderr)

	file, key := write(t, "receipt", receipt), checkpointKey(t)
	r := command(t, nil, "audit", "verify", "receipt", file, "--key", key)
	require.Equal(t, 0, r.code, r.stderr)
	for _, words := range []string{id, "ticket.executing", "GET to billing", "VERIFIED"} {
		require.Contains(t, r.stdout.String(), words)
	}
	parts := strings.Split(receipt, ".")
	forged := write(t, "forged", parts[0]+"."+parts[1]+"x."+parts[2])
	command(t, nil, "audit", "verify", "receipt", forged, "--key", key).requireRefused(t, exitTampered, "not a valid receipt")

	env, out := servingEnv(url), filepath.Join(dir, "evidence.tar")
	env["COUNTERSIGN_CONFIG"] = config
	r = command(t, env, "audit", "export", "--out", out)
	require.Equal(t, 0, r.code, r.stderr)
	r = command(t, nil, "audit", "verify", out, "--key", key, "--receipt", file)
	require.Equal(t, 0, r.code, "%s%s", r.stdout, r.stderr)

	// The same service over a database that knows nothing of the call.
	env = servingEnv(dbtest.Database(t))
	env["COUNTERSIGN_CONFIG"] = config
	require.NoError(t, os.Remove(out))
	r = command(t, env, "audit", "export", "--out", out)
	require.Equal(t, 0, r.code, r.stderr)
	r = command(t, nil, "audit", "verify", out, "--key", key, "--receipt", file)
	require.Equal(t, exitTampered, r.code, r.stdout)
	require.Contains(t, r.stdout.String(), string(audit.ClassTruncated)+"  "+id)
}

func TestReceiptSaysForWhomADelegateDecided(t *testing.T) {
	t.Parallel()
	var plain term.Style
	decisions := []audit.ReceiptDecision{{Person: "mo", For: "bo", Verdict: "approve", Stage: 1}}
	require.Contains(t, formatReceipt(plain, audit.Receipt{Decisions: decisions}), "mo for bo: approve at stage 1")
	require.Contains(t, formatReceipt(plain, audit.Receipt{Grant: &audit.ReceiptGrant{Decisions: decisions}}), "mo for bo at stage 1")
}
