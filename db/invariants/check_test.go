package invariants_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/invariants"
	"countersign/db/pg"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/jobs/ledger"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

const secret = "sk-canary-0123456789"

var directory = approvals.Directory{
	People: map[string]approvals.Person{"ana": {Name: "ana"}, "bo": {Name: "bo"}, "dora": {Name: "dora"}},
	Groups: map[string][]string{"security": {"ana", "bo", "dora"}},
	Owners: map[string][]string{"payroll-bot": {"dora"}},
}

// world is a database with a few tickets.
type world struct {
	*testing.T
	url   string
	store *db.Store
	// done was approved and sent; open and other wait for approvers.
	done, open, other string
}

func setup(t *testing.T) *world {
	t.Helper()
	w := &world{T: t, url: dbtest.Database(t)}
	w.store = dbtest.Store(t, dbtest.PoolOf(t, w.url), &dbtest.Outbox{})
	require.NoError(t, w.store.Heartbeat(t.Context(), "w1"))
	w.open, w.other = w.submit(time.Hour), w.submit(time.Hour)
	w.done = w.submit(time.Hour)
	w.approve(w.done)
	w.send(w.done)
	w.advance(w.done, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.FinishExecution(1, "w1", approvals.Outcome{Kind: approvals.Answered, Success: true, Result: &approvals.Result{
			ResultSummary: approvals.ResultSummary{Status: 200, Digest: "d", ExecutedAt: now}, Body: []byte("{}"),
		}}, now)
	})
	w.sign()
	return w
}

func (w *world) submit(expires time.Duration) string {
	w.Helper()
	return w.begin(uuid.Must(uuid.NewV7()), expires)
}

func (w *world) begin(id uuid.UUID, expires time.Duration) string {
	w.Helper()
	res, err := w.store.Submit(w.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{
			ID: approvals.TicketID(id), Caller: "payroll-bot", Call: approvals.Call{Upstream: "billing", Method: "DELETE", Path: "/customers/42", Body: []byte(`{}`)},
			Callback: &approvals.Callback{URL: "https://hooks.example.com/x"},
		},
		Plan: approvals.Plan{
			Rule: "delete", Action: approvals.ActionApprove, PolicyDigest: "p", UpstreamDigest: "u", ExpiresIn: expires, ExecuteWithin: time.Hour,
			Excluded: []string{"dora"}, Stages: []approvals.Stage{{
				Name: "security", Denials: 1, Need: []approvals.ApproverSet{{From: []string{"security"}, Approvals: 1}},
			}},
		},
		Directory: directory, Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: approvals.TicketID(id)},
	})
	require.NoError(w, err)
	return res.Ticket.ID
}

// advance applies a verb to a ticket. The verb may be one that the domain lacks.
func (w *world) advance(id string, verb tickets.Decide) {
	w.Helper()
	_, err := w.store.Advance(w.Context(), tickets.Ref{ID: id}, verb)
	require.NoError(w, err)
}

func (w *world) approve(id string) {
	w.Helper()
	w.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		actor := approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "slack"}
		return x.Decide(actor, approvals.Decision{Person: "ana", Verdict: approvals.Approve, Digest: x.Digest}, directory, now)
	})
}

func (w *world) claim(id string) {
	w.Helper()
	w.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Claim("w1", directory, x.Plan, now)
	})
}

func (w *world) send(id string) {
	w.Helper()
	w.claim(id)
	w.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.BeginExecution(1, "w1", x.Digest, directory, x.Plan, now)
	})
}

// sign adds all events to the log and signs it.
func (w *world) sign() {
	w.Helper()
	as := func(role string) *auditlog.Log {
		pool, err := pg.Open(w.Context(), pg.PoolConfig{URL: w.url, Role: role, MaxConns: 2})
		require.NoError(w, err)
		w.Cleanup(pool.Close)
		return auditlog.NewLog(pool, nil)
	}
	_, err := as(pg.IntegratorRole).Integrate(w.Context(), dbtest.Keyring(w), 1000)
	require.NoError(w, err)
	key, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(w, err)
	signer, err := ledger.NewSigner(ledger.SignerConfig{Log: as(pg.SignerRole), Key: key, EventKeys: []audit.PublicKey{dbtest.Keyring(w)[dbtest.Signer(w).ID()]}})
	require.NoError(w, err)
	require.NoError(w, signer.Round(w.Context()))
}

// sql runs a statement as a superuser, with triggers disabled.
func (w *world) sql(statement string, args ...any) {
	w.Helper()
	conn, err := pgx.Connect(w.Context(), w.url)
	require.NoError(w, err)
	defer conn.Close(w.Context()) //nolint:errcheck // a test's
	_, err = conn.Exec(w.Context(), `SET session_replication_role = replica`)
	require.NoError(w, err)
	_, err = conn.Exec(w.Context(), statement, args...)
	require.NoError(w, err, statement)
}

func (w *world) check(grace time.Duration) invariants.Report {
	w.Helper()
	key, err := audit.ParseSigner(dbtest.CheckpointKey)
	require.NoError(w, err)
	log, err := audit.ParsePublicKey(key.Public())
	require.NoError(w, err)
	report, err := invariants.Check(w.Context(), dbtest.PoolOf(w.T, w.url), invariants.Config{
		Box: dbtest.Box(w), Keys: dbtest.Keyring(w), Log: log, Secrets: []string{secret}, Grace: grace,
	})
	require.NoError(w, err)
	return report
}

func TestHealthyDatabaseHasNoFindings(t *testing.T) {
	t.Parallel()
	w := setup(t)
	report := w.check(0)
	require.Empty(t, report.Findings)
	require.Equal(t, int64(3), report.Tickets)
	require.Equal(t, int64(2+6), report.Events)
}

// This deletes log entries, first through retention and then without it.
func TestE2ERetentionIsNoFinding(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := uuid.Must(uuid.NewV7())
	copy(id[:6], []byte{0x01, 0x90}) // of 2024
	old := w.begin(id, time.Hour)
	w.advance(old, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot"}, "", now)
	})
	w.sql(`UPDATE tickets SET callback_state = 'delivered', finished_at = finished_at - interval '1 day' WHERE id = $1`, old)
	w.sign()
	pool := dbtest.PoolOf(t, w.url)
	_, due, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC), approvals.Actor{Kind: approvals.ActorPerson, Name: "vera"})
	require.NoError(t, err)
	require.True(t, due)
	w.sign()
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)
	var left int
	require.NoError(t, pool.QueryRow(t.Context(), `SELECT count(*) FROM audit_leaves WHERE stream = $1`, old).Scan(&left))
	require.Zero(t, left)
	w.sign() // signing continues
	require.Empty(t, w.check(0).Findings)

	w.sql(`DELETE FROM audit_leaves WHERE stream = $1 AND seq = 2`, w.done)
	w.sql(`DELETE FROM audit_events WHERE ticket_id = $1 AND seq = 2`, w.done)
	require.Contains(t, w.check(0).Findings, invariants.Finding{Promise: invariants.Forged, Detail: "the hashes do not match the tree: there is no leaf 3"})
}
