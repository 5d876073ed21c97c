package cli

import (
	"crypto/rand"
	"encoding/json"
	neturl "net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/dbtest"
)

// strangersKey is the hash of a key that nobody has.
const strangersKey = "60303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752"

const auditPolicy = `audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
encryption: {keyset: env:KEYSET}
callers:
  - {name: ci, key_sha256: ` + strangersKey + `, upstreams: [ops]}
upstreams:
  - {name: ops, base_url: "https://ops.internal"}
rules:
  - {name: all, match: {upstream: ops}, action: allow}
`

// exporting is what an operator has around them: a database, a configuration and its secrets.
func exporting(t *testing.T) (url string, env map[string]string) {
	t.Helper()
	url = dbtest.Database(t)
	return url, map[string]string{
		"DATABASE_URL": url, "COUNTERSIGN_CONFIG": write(t, "gate.yaml", auditPolicy),
		"EVENT_KEY": dbtest.EventKey, "CHECKPOINT_KEY": dbtest.CheckpointKey, "KEYSET": dbtest.Keyset,
	}
}

func checkpointKey(t *testing.T) string {
	t.Helper()
	s, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(t, err)
	return s.Public()
}

func TestExportIsVerifiedAndAudited(t *testing.T) {
	t.Parallel()
	url, env := exporting(t)
	s := dbtest.Store(t, dbtest.PoolOf(t, url), &dbtest.Outbox{})
	require.NoError(t, s.NoteServiceEvent(t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker, Name: "w"}, nil))

	out := filepath.Join(t.TempDir(), "evidence.tar")
	r := command(t, env, "audit", "export", "--out", out)
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stdout.String(), "2 events of 0 tickets")
	r = command(t, env, "audit", "export", "--out", out)
	r.requireRefused(t, exitFailed, "evidence.tar", "exists")

	// This log has no checkpoint yet, so its event key is not certified either.
	r = command(t, nil, "audit", "verify", "--json", "--key", checkpointKey(t), out)
	require.Equal(t, exitTampered, r.code, r.stderr)
	require.Empty(t, r.said(), "what was found is on standard output")
	var got struct {
		Verified bool
		audit.Report
	}
	require.NoError(t, json.Unmarshal([]byte(r.stdout.String()), &got))
	require.False(t, got.Verified)
	require.Equal(t, map[audit.Class]int64{audit.ClassSignature: 2}, got.Counts)
	require.Equal(t, auditStream, got.Findings[0].Stream, "the export itself")

	vouch(t, url)
	unsigned := filepath.Join(t.TempDir(), "unsigned.tar")
	require.Equal(t, 0, command(t, env, "audit", "export", "--out", unsigned).code)
	r = command(t, nil, "audit", "verify", unsigned, "--key", checkpointKey(t))
	require.Equal(t, exitTampered, r.code, r.stdout)
	require.Contains(t, r.stdout.String(), "no checkpoint covers any of the log")

	signFirst(t, url)
	dir := t.TempDir() + "/unpacked/"
	r = command(t, env, "audit", "export", "--out", dir)
	require.Equal(t, 0, r.code, r.stderr)
	r = command(t, nil, "audit", "verify", dir, "--key", write(t, "key", checkpointKey(t)+"\n"))
	require.Equal(t, 0, r.code, r.stdout)
	require.Contains(t, r.stdout.String(), "VERIFIED")
	require.Contains(t, r.stdout.String(), "events are newer than the last checkpoint")
}

// vouch certifies the key of events.
func vouch(t *testing.T, url string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // going away
	log, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(t, err)
	key, err := audit.ParsePublicKey(dbtest.Signer(t).Public())
	require.NoError(t, err)
	certificate, err := audit.Certify(log, key)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `INSERT INTO audit_keys (key_id, public, certificate) VALUES ($1, $2, $3)`, key.ID, key.Text, certificate)
	require.NoError(t, err)
}

// signFirst gives one event its place in the log, and signs for that.
func signFirst(t *testing.T, url string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // going away
	log, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(t, err)
	var leaf []byte
	require.NoError(t, conn.QueryRow(t.Context(), `INSERT INTO audit_leaves (leaf_index, stream, seq, hash)
		SELECT 0, stream, seq, hash FROM service_events WHERE stream = 'config' RETURNING hash`).Scan(&leaf))
	var tree audit.Tree
	tree.Add(audit.Hash(leaf))
	root := tree.Root()
	note, err := audit.SignCheckpoint(log, 1, root)
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `INSERT INTO audit_checkpoints (size, prev_size, root, note) VALUES (1, 0, $1, $2)`, root[:], note)
	require.NoError(t, err)
}

func TestE2EExportExplainsItsFailure(t *testing.T) {
	t.Parallel()
	url, env := exporting(t)
	out := filepath.Join(t.TempDir(), "x.tar")
	command(t, map[string]string{"DATABASE_URL": url}, "audit", "export", "--out", out).requireRefused(t, exitUsage, "--config", "--unrecorded")
	command(t, nil, "audit", "export", "--unrecorded", "--out", out).requireRefused(t, exitUsage, "DATABASE_URL")
	command(t, env, "audit", "export", "--ticket", "42", "--out", out).requireRefused(t, exitUsage, "--ticket")
	command(t, env, "audit", "export", "--from", "2026-02-01", "--to", "2026-01-01", "--out", out).requireRefused(t, exitUsage, "--from is not before --to")
	command(t, env, "audit", "export", "--from", "2026-01-01", "--to", "2026-01-02", "--out", out).requireRefused(t, exitFailed, "no events")
	_, err := os.Stat(out)
	require.ErrorIs(t, err, os.ErrNotExist, "what did not become whole is gone")
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	_, err = conn.Exec(t.Context(), `ALTER TABLE audit_continuations RENAME TO elsewhere`)
	require.NoError(t, err)
	dir := t.TempDir()
	command(t, env, "audit", "export", "--out", dir+"/").requireRefused(t, exitFailed, "schema")
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left, "a directory is as it was")

	command(t, nil, "audit", "verify", "--key", checkpointKey(t), write(t, "x.tar", "no archive")).requireRefused(t, exitFailed, "not a complete evidence bundle")
	command(t, nil, "audit", "verify", "--key", "none", out).requireRefused(t, exitUsage, "--key")
	command(t, nil, "audit", "verify", "--key", checkpointKey(t), "--checkpoint", write(t, "c", "x"), out).requireRefused(t, exitUsage, "--checkpoint")
}

func TestProgressIsReportedStepByStep(t *testing.T) {
	t.Parallel()
	var said strings.Builder
	p := &term.Progress{Out: &said, Every: 10}
	for n := int64(5); n <= 25; n += 5 {
		p.UpdateLabel("tickets deleted", n)
	}
	p.UpdateLabel("entries of the log gone through", 5)
	p.UpdateLabel("entries of the log gone through", 10)
	require.Equal(t, "10 tickets deleted\n20 tickets deleted\n10 entries of the log gone through\n", said.String())
}

func TestE2EAuditorLoginExportsWithoutAConfiguration(t *testing.T) {
	t.Parallel()
	serviceURL, env := exporting(t)
	s := dbtest.Store(t, dbtest.PoolOf(t, serviceURL), &dbtest.Outbox{})
	require.NoError(t, s.NoteServiceEvent(t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker, Name: "w"}, nil))
	vouch(t, serviceURL)
	signFirst(t, serviceURL)
	conn, err := pgx.Connect(t.Context(), serviceURL)
	require.NoError(t, err)
	defer conn.Close(t.Context()) //nolint:errcheck // a test's
	login := "auditor_" + strings.ToLower(rand.Text())
	_, err = conn.Exec(t.Context(), `CREATE ROLE `+login+` LOGIN PASSWORD 'secret' IN ROLE countersign_auditor`)
	require.NoError(t, err)
	defer conn.Exec(t.Context(), `DROP ROLE `+login) //nolint:errcheck // the name is random
	auditorURL, err := neturl.Parse(serviceURL)
	require.NoError(t, err)
	auditorURL.User = neturl.UserPassword(login, "secret")

	out := filepath.Join(t.TempDir(), "evidence.tar")
	r := command(t, nil, "audit", "export", "--database-url", auditorURL.String(), "--out", out)
	require.Equal(t, 0, r.code, r.stderr)
	require.Contains(t, r.stderr.String(), "not recorded")
	r = command(t, nil, "audit", "verify", out, "--key", checkpointKey(t))
	require.Equal(t, 0, r.code, r.stdout)
	require.Contains(t, r.stdout.String(), "the audit.* views match the signed events")

	env["DATABASE_URL"] = auditorURL.String()
	command(t, env, "audit", "export", "--out", out+"2").requireRefused(t, exitUsage, "auditor's login", "--unrecorded")
	r = command(t, env, "audit", "export", "--unrecorded", "--out", out+"2")
	require.Equal(t, 0, r.code, r.stderr)
}
