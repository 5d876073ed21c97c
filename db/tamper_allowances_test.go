package db_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/reports"
	"countersign/db/tickets"
)

func TestE2ETamperingWithGrantsAndBudgets(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	owner := f.advance(t, f.submit(t, grantPlan("cus_1")).ID, approveWithGrant(2)).ID
	use := f.submit(t, grantPlan("cus_1")).ID
	revoked := f.advance(t, f.submit(t, grantPlan("cus_2")).ID, approveWithGrant(2)).ID
	_, err := f.store.EndGrant(t.Context(), tickets.Ref{ID: revoked}, person("bo"), approvals.GrantEnd{State: approvals.GrantRevoked, By: "bo"}, directory)
	require.NoError(t, err)
	plain := prepare(t, f.store, verb{after: []string{"Decide"}})
	spend := func(caller, sum, amount string) string {
		req := budgeted(t, caller, amount)
		req.Candidates[0].Budget.Sum = sum
		res, err := f.store.Submit(t.Context(), req)
		require.NoError(t, err)
		require.Equal(t, approvals.Approved, res.Ticket.State)
		return res.Ticket.ID
	}
	first, middle, last := spend("bot", "body.amount", "30"), spend("bot", "body.amount", "19.50"), spend("bot", "body.amount", "40")
	counted := spend("counter", "", "1")
	entered(t, conn)

	_, auditor := auditorLogin(t, f)
	withoutKeys := func(s reports.Selection) audit.Report {
		b, err := exportAsAuditor(t, auditor, s)
		require.NoError(t, err)
		return verify(t, b)
	}
	clean := verify(t, exported(t, f, reports.Selection{}))
	require.Empty(t, clean.Findings)
	require.Equal(t, []int64{4, 0}, []int64{clean.BudgetUses, clean.BudgetAmountsUnchecked})
	require.Equal(t, int64(3), withoutKeys(reports.Selection{}).BudgetAmountsUnchecked)
	for _, s := range []reports.Selection{{}, {Ticket: middle}, {Ticket: use}, {Ticket: owner}} {
		require.Empty(t, withoutKeys(s).Findings, s)
	}

	exec(t, conn, `SET session_replication_role = replica;
		CREATE TEMP TABLE clean_tickets AS TABLE tickets; CREATE TEMP TABLE clean_decisions AS TABLE decisions; CREATE TEMP TABLE clean_uses AS TABLE budget_uses`)
	grant := func(value string) string { return `UPDATE tickets SET grant_state = ` + value + ` WHERE id = $1` }
	budget := func(set string) string { return `UPDATE budget_uses SET ` + set + ` WHERE ticket_id = $1` }
	for _, edit := range []struct {
		ticket, sql string
		needsKeys   bool
	}{
		{ticket: owner, sql: grant(`grant_state - 'used'`)},
		{ticket: owner, sql: grant(`jsonb_set(grant_state, '{terms,calls}', '1000')`)},
		{ticket: owner, sql: grant(`jsonb_set(grant_state, '{expires_at}', '"2999-01-01T00:00:00Z"')`)},
		{ticket: owner, sql: grant(`jsonb_set(grant_state, '{scope}', '"other"')`)},
		{ticket: owner, sql: grant(`NULL`)},
		{ticket: revoked, sql: grant(`grant_state - 'ended'`)},
		{ticket: use, sql: grant(`jsonb_set(grant_state, '{approvals,0,person}', '"eve"')`)},
		{ticket: plain, sql: grant(`(SELECT grant_state FROM clean_tickets WHERE id = '` + owner + `')`)},
		{ticket: owner, sql: `UPDATE decisions SET grant_terms = jsonb_set(grant_terms, '{calls}', '50') WHERE ticket_id = $1`},
		{ticket: plain, sql: `UPDATE decisions SET grant_terms = '{"duration": 1000000000, "calls": 1}' WHERE ticket_id = $1`},
		{ticket: last, sql: budget(`total = amount`)},
		{ticket: last, sql: budget(`total = total + 1`)},
		{ticket: first, sql: budget(`total = total + 50`)},
		{ticket: middle, sql: budget(`amount = 0`)},
		{ticket: last, sql: budget(`amount = 0, total = total - amount`), needsKeys: true},
		{ticket: counted, sql: budget(`amount = 0, total = 0`)},
		{ticket: last, sql: budget(`amount = 'NaN', total = 'NaN'`)},
		{ticket: first, sql: budget(`at = at - interval '2 hours', expires_at = expires_at - interval '2 hours'`)},
		{ticket: first, sql: budget(`expires_at = '-infinity'`)},
		{ticket: last, sql: budget(`caller = 'other'`)},
		{ticket: last, sql: `DELETE FROM budget_uses WHERE ticket_id = $1`},
		{ticket: plain, sql: `INSERT INTO budget_uses VALUES ($1, 'bot', 'small', 'sum', now(), 0, 0, now())`},
		{ticket: "tkt_invented", sql: `INSERT INTO budget_uses VALUES ($1, 'bot', 'small', 'sum', now(), 0, 0, now())`},
	} {
		exec(t, conn, edit.sql, edit.ticket)
		seen := []audit.Report{verify(t, exported(t, f, reports.Selection{}))}
		if !edit.needsKeys {
			seen = append(seen, withoutKeys(reports.Selection{}))
		}
		for _, r := range seen {
			r.Findings = slices.DeleteFunc(r.Findings, func(f audit.Finding) bool { return f.Class == audit.ClassView }) // audit.calls shows some edits
			require.NotEmpty(t, r.Findings, edit.sql)
			require.Equal(t, []any{audit.ClassTicket, edit.ticket}, []any{r.Findings[0].Class, r.Findings[0].Stream}, "%s: %+v", edit.sql, r.Findings)
		}
		exec(t, conn, `UPDATE tickets t SET grant_state = c.grant_state FROM clean_tickets c WHERE c.id = t.id;
			DELETE FROM decisions; INSERT INTO decisions TABLE clean_decisions; DELETE FROM budget_uses; INSERT INTO budget_uses TABLE clean_uses`)
	}
	require.Empty(t, withoutKeys(reports.Selection{}).Findings, "after the rows are restored")

	// A row that was hidden while another call was counted, and then put back with correct totals.
	exec(t, conn, budget(`caller = 'hidden'`), last)
	beyond := spend("bot", "body.amount", "50")
	exec(t, conn, budget(`caller = 'bot'`), last)
	exec(t, conn, budget(`total = total + 40`), beyond)
	entered(t, conn)
	require.Equal(t, []audit.Finding{{
		Class: audit.ClassInvariant, Stream: beyond, Detail: `rule "small" allowed it beyond the budget of 100 of body.amount per 1h`,
	}}, withoutKeys(reports.Selection{}).Findings)
}
