package db_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/tickets"
)

func TestRedactedQueryValueIsStoredOnlyEncrypted(t *testing.T) {
	t.Parallel()
	const query, recorded = "token=canary&hard=true", "token=[redacted]&hard=true"
	f := setup(t)
	super := superuser(t, f.url)
	p := plan(stage(1))
	p.Redact = []string{"query.token"}
	submit := func(query string) string {
		req := request(t, p)
		req.Submission.Call.Query = query
		res, err := f.store.Submit(t.Context(), req)
		require.NoError(t, err)
		return res.Ticket.ID
	}
	id, same, other := submit(query), submit(query), submit("token=another&hard=true")

	elsewhere := dbtest.Store(t, dbtest.PoolOf(t, f.url), &dbtest.Outbox{}) // it has no cached copy
	stored, err := elsewhere.AdvanceProven(t.Context(), tickets.Ref{ID: id}, func(_ approvals.Ticket, unproven error, _ time.Time) (approvals.Transition, error) {
		return approvals.Transition{}, unproven
	})
	require.NoError(t, err)
	require.Equal(t, query, stored.Call.Query)
	require.Equal(t, stored.Digest, stored.Binding(p.UpstreamDigest).Digest(), "the approval is for the real query")
	history, err := elsewhere.CallHistory(t.Context(), stored, "")
	require.NoError(t, err)
	require.Equal(t, []string{same, other}, []string{history.Waiting[0].ID, history.Nearby[0].ID})

	entered(t, super)
	var bundle bytes.Buffer
	_, err = reports.Export(t.Context(), dbtest.PoolOf(t, f.url), dbtest.Box(t), reports.Selection{}, audit.NewBundleWriter(&bundle, time.Unix(0, 0)), nil)
	require.NoError(t, err)
	require.Contains(t, bundle.String(), "token=[redacted]")
	require.NotContains(t, bundle.String(), "canary")
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
	rows, _ := super.Query(t.Context(), `SELECT format('%I.%I', table_schema, table_name) FROM information_schema.tables WHERE table_schema IN ('public', 'audit', 'audit_export')`)
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	for _, table := range tables {
		var found bool
		require.NoError(t, super.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM `+table+` x WHERE x::text ~ ('canary|' || encode('canary', 'hex')))`).Scan(&found))
		require.False(t, found, table)
	}

	f.advance(t, id, verbs["Cancel"].do)
	f.advance(t, id, verbs["Shred"].do)
	requireChain(t, f.store, id)
	shredded, err := elsewhere.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.Equal(t, recorded, shredded.Call.Query)
	require.Empty(t, audit.NewReceipt(shredded, approvals.Event{}, audit.Hash{}).Call.TargetSHA256, "it would be the hash of another call")
}
