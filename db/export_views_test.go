package db_test

import (
	"bytes"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/retention"
	"countersign/db/tickets"
	"countersign/internal/health"
)

// auditorLogin creates a login that is only a member of the auditor role, and returns its name and URL.
func auditorLogin(t *testing.T, f fixture) (login, loginURL string) {
	t.Helper()
	login = "auditor_" + strings.ReplaceAll(uuid.NewString(), "-", "")
	exec(t, superuser(t, f.url), `CREATE ROLE `+login+` LOGIN PASSWORD 'secret' IN ROLE countersign_auditor`)
	t.Cleanup(func() { dropRole(t, f.url, login) })
	u, err := url.Parse(f.url)
	require.NoError(t, err)
	u.User = url.UserPassword(login, "secret")
	return login, u.String()
}

func exportAsAuditor(t *testing.T, loginURL string, s reports.Selection) (*audit.Bundle, error) {
	t.Helper()
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: loginURL, Role: reports.AuditorRole, MaxConns: 1})
	require.NoError(t, err)
	defer pool.Close()
	return exportFrom(t, pool, s)
}

func exportFrom(t *testing.T, pool *pgxpool.Pool, s reports.Selection) (*audit.Bundle, error) {
	t.Helper()
	var out bytes.Buffer
	if _, err := reports.Export(t.Context(), pool, nil, s, audit.NewBundleWriter(&out, time.Unix(0, 0)), nil); err != nil {
		return nil, err
	}
	return audit.ReadBundle(bytes.NewReader(out.Bytes()), int64(out.Len()))
}

// requireViewsMatch checks a ticket's rows in the views against its events, in a log that has no checkpoint yet.
func requireViewsMatch(t *testing.T, f fixture, id string) {
	t.Helper()
	log, _ := logKey(t)
	key, err := audit.ParsePublicKey(dbtest.Signer(t).Public())
	require.NoError(t, err)
	certificate, err := audit.Certify(log, key)
	require.NoError(t, err)
	exec(t, superuser(t, f.url), `INSERT INTO audit_keys (key_id, public, certificate) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, key.ID, key.Text, certificate)
	r := verify(t, exported(t, f, reports.Selection{Ticket: id}))
	require.Equal(t, map[audit.Class]int64{audit.ClassCheckpointGone: 1}, r.Counts, "%+v", r.Findings)
}

func TestAuditorRunsTheReadmeQueries(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../README.md")
	require.NoError(t, err)
	w := newTamperWorld(t)
	_, loginURL := auditorLogin(t, w.fixture)
	conn := superuser(t, loginURL) // connects as the login in the URL
	_, query, found := strings.Cut(string(readme), `psql "$DB" -c "`)
	require.True(t, found, "the README has no SQL")
	query, _, _ = strings.Cut(query, `"`)
	require.NotEmpty(t, rowsOf(t, conn, strings.ReplaceAll(query, "$T", w.approved)), query)
}

func TestE2EAuditorExportVerifiesWithRetainedAndShreddedTickets(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	f.of(t, retired.AddDate(0, -1, 0), "Decide", "Claim", "BeginExecution", "FinishExecution", "DeliveryFailed", "Delivered")
	eventfulWorld(t, f)
	shredded := prepare(t, f.store, verb{after: []string{"Decide", "Cancel", "Shred"}})
	require.NoError(t, f.store.NoteServiceEvent(t.Context(), "ticket/"+shredded, "result.read", person("ana"), map[string]any{"reason": []any{"a", 1}}))
	entered(t, conn)
	pool := dbtest.PoolOf(t, f.url)
	_, _, err := retention.Retain(t.Context(), pool, dbtest.Signer(t), retired, person("vera"))
	require.NoError(t, err)
	entered(t, conn)
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings, "before the retained tickets are deleted")
	_, err = retention.DeleteRetained(t.Context(), pool, nil)
	require.NoError(t, err)

	_, loginURL := auditorLogin(t, f)
	for _, s := range []reports.Selection{{}, {Ticket: shredded}, {From: retired}} {
		b, err := exportAsAuditor(t, loginURL, s)
		require.NoError(t, err, s)
		got, want := verify(t, b), verify(t, exported(t, f, s))
		require.Empty(t, got.Findings, s)
		require.True(t, got.ViewsChecked)
		require.Equal(t, []int64{want.Events, want.Tickets, want.Retained}, []int64{got.Events, got.Tickets, got.Retained}, s)
	}
}

func TestE2ELimitedAuditorCannotExportOrReadTheExportViews(t *testing.T) {
	t.Parallel()
	w := newTamperWorld(t)
	login, loginURL := auditorLogin(t, w.fixture)
	conn := superuser(t, loginURL)
	require.NotEmpty(t, rowsOf(t, conn, `SELECT * FROM audit_export.ticket_events`))
	require.Empty(t, rowsOf(t, conn, `SELECT table_name, column_name FROM information_schema.columns
		WHERE table_schema = 'audit_export' AND column_name IN ('sealed', 'key', 'body', 'headers', 'payload')`))

	exec(t, w.conn, `INSERT INTO auditor_limits VALUES ($1, 'ci')`, login)
	_, err := exportAsAuditor(t, loginURL, reports.Selection{})
	require.ErrorContains(t, err, "is limited to some callers")
	for _, view := range queryTexts(t, w.conn, `SELECT viewname::text FROM pg_views WHERE schemaname = 'audit_export' AND viewname <> 'access'`) {
		require.Empty(t, rowsOf(t, conn, `SELECT * FROM audit_export.`+view), view)
		require.Empty(t, rowsOf(t, conn, `SELECT WHERE has_table_privilege($1, 'INSERT, UPDATE, DELETE')`, "audit_export."+view), view)
	}
}

func TestDecisionsViewNamesTheSlackAction(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := f.submit(t, plan(stage(2))).ID
	f.advance(t, id, approveInSlack("ana"))
	f.advance(t, id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		actor := approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "api", Ref: "key/laptop"}
		return x.Decide(actor, approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: x.Digest}, directory, now)
	})
	require.Equal(t, []map[string]any{
		{"slack_team": "T0TEAM", "slack_user": "U0ANA", "slack_channel": "C0X", "slack_message": "1700000000.000100"},
		{"slack_team": nil, "slack_user": nil, "slack_channel": nil, "slack_message": nil},
	}, rowsOf(t, asRole(t, f.url, reports.AuditorRole), `SELECT slack_team, slack_user, slack_channel, slack_message FROM audit.decisions ORDER BY person`))
}

// Attempts recorded without a Ref sign only an error text, from which the class is inferred.
func TestE2EErrorClassOfAnAttemptWithoutRefIsChecked(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.advance(t, f.owed(t).TicketID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.DeliveryFailed("w1", approvals.DeliveryAttempt{Seq: x.CallbackSeq, Number: 1, Error: "no answer in time, and this was the last attempt"}, now)
	})
	entered(t, superuser(t, f.url))
	edit := past(t, f)
	edit(`UPDATE delivery_attempts SET class = 'timeout'`)
	r := verify(t, exported(t, f, reports.Selection{}))
	require.Empty(t, r.Findings)
	require.EqualValues(t, 1, r.UnsignedMessages)
	edit(`UPDATE delivery_attempts SET class = 'dns'`)
	requireFinding(t, verify(t, exported(t, f, reports.Selection{})), `last_error is "dns", but the signed events say "timeout"`, "another class")
}

func TestCallbackStaysDeliveredAfterAFailedRepeat(t *testing.T) {
	t.Parallel()
	f := setup(t)
	owed := f.owed(t)
	f.claimDelivery(t, owed, "w1", terms(1, health.Rate{})) // it creates the endpoint
	f.advance(t, owed.TicketID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Delivered("w1", approvals.DeliveryAttempt{Seq: owed.Seq, Number: 1, Status: 200}, now)
	})
	const row = `SELECT message, d.state || ' ' || delivered_after || ' ' || callback FROM audit.deliveries d JOIN audit.tickets USING (ticket)`
	var message, before, after string
	super := superuser(t, f.url)
	require.NoError(t, super.QueryRow(t.Context(), row).Scan(&message, &before))
	_, err := f.store.Redeliver(t.Context(), message, caller())
	require.NoError(t, err)
	failed := f.advance(t, owed.TicketID, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.DeliveryFailed("w1", approvals.DeliveryAttempt{Seq: owed.Seq, Number: 2, Status: 400}, now)
	})

	require.NoError(t, super.QueryRow(t.Context(), row).Scan(&message, &after))
	require.Equal(t, before, after)
	listed, err := f.store.Tickets(t.Context(), tickets.Filter{Limit: 1})
	require.NoError(t, err)
	require.Equal(t, approvals.CallbackDelivered, story.CallbackOf(failed))
	require.Equal(t, approvals.CallbackDelivered, story.CallbackOf(listed[0]))
	incidents, err := f.store.Incidents(t.Context())
	require.NoError(t, err)
	require.Empty(t, incidents)
	var deadLetters int
	require.NoError(t, super.QueryRow(t.Context(), `SELECT count(dead_letter_at) FROM callback_endpoints`).Scan(&deadLetters))
	require.Zero(t, deadLetters)
	requireViewsMatch(t, f, owed.TicketID) // the verifier has the released rule for this view
}
