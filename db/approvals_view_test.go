package db_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/tickets"
)

// TestE2ETheManualsQuerySaysWhoApprovedEveryCall sends a call on each basis, and one after an approval has lapsed.
func TestE2ETheManualsQuerySaysWhoApprovedEveryCall(t *testing.T) {
	t.Parallel()
	f, gone := setup(t), leaving(directory, "bo")
	send := func(id string, first ...tickets.Decide) string {
		f.advance(t, id, append(first, claims(gone, asSubmitted), begins(gone, asSubmitted), verbs["FinishExecution"].do)...)
		return id
	}
	lapse := send(f.submit(t, plan(stage(2))).ID,
		votes("bo", approvals.Approve, directory), reassesses(gone), votes("ana", approvals.Approve, gone), votes("chen", approvals.Approve, gone))
	glassPlan, allowPlan, runPlan := plan(stage(2)), plan(), eventful()
	glassPlan.BreakGlass, allowPlan.Action = &approvals.BreakGlass{From: []string{"chen"}}, approvals.ActionAllow
	glass := send(f.submit(t, glassPlan).ID, votes("chen", approvals.GlassBroken, directory))
	allowed := send(f.submit(t, allowPlan).ID)
	grant := f.advance(t, f.submit(t, grantPlan("cus_42")).ID, approveWithGrant(1)).ID
	covered := send(f.submit(t, grantPlan("cus_42")).ID)
	run := prepare(t, f.store, verbs["UseRun"])
	runPlan.InRun = &approvals.RunRef{ID: run, Name: "deploy", Digest: "scope"}
	inRun := send(f.submit(t, runPlan).ID)

	page, err := os.ReadFile("../docs/reference/audit.md")
	require.NoError(t, err)
	_, query, _ := strings.Cut(string(page), "-- Who approved what\n")
	query, _, _ = strings.Cut(query, ";\n```")
	conn := asRole(t, f.url, "countersign_auditor")
	require.ElementsMatch(t, []string{
		lapse + " approval ana " + lapse, lapse + " approval chen " + lapse, glass + " break_glass chen " + glass, allowed + " rule",
		covered + " grant ana " + grant, run + " approval ana " + run, inRun + " run ana " + run,
	}, queryTexts(t, conn, `SELECT concat_ws(' ', ticket, basis, person, approved_on) FROM audit.approvals WHERE lapsed_at IS NULL`))
	require.ElementsMatch(t, []string{lapse + " {ana,chen}", glass + " {chen}", allowed + " {}", covered + " {ana}", inRun + " {ana}"},
		queryTexts(t, conn, `SELECT concat_ws(' ', call, approvers) FROM (`+query+`) q`))
	require.Equal(t, []string{"{ana}"}, queryTexts(t, conn, `SELECT approvers::text FROM audit.records WHERE ticket = $1 AND finished_at IS NULL`, run))
	require.Equal(t, []string{"bo lapsed", "ana approve", "chen approve"},
		queryTexts(t, conn, `SELECT person || ' ' || verdict FROM audit.decisions WHERE ticket = $1 ORDER BY at`, lapse))

	stored := f.whole(t, lapse, approvals.EventCreated, approvals.EventDecided, approvals.EventApprovalLapsed, approvals.EventDecided,
		approvals.EventDecided, approvals.EventApproved, approvals.EventExecuting, approvals.EventSucceeded)
	doc, err := f.store.Receipt(t.Context(), tickets.Ref{ID: lapse})
	require.NoError(t, err)
	key, err := audit.ParsePublicKey(dbtest.Signer(t).Public())
	require.NoError(t, err)
	receipt, err := audit.VerifyReceipt([]byte(doc.Receipt), key)
	require.NoError(t, err)
	require.NotZero(t, receipt.Decisions[0].LapsedAt)
	require.Equal(t, stored.Decisions[0].LapsedAt, receipt.Decisions[0].LapsedAt)
	require.Zero(t, receipt.Decisions[1].LapsedAt)

	super := superuser(t, f.url)
	entered(t, super)
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
	exec(t, super, `SET session_replication_role = replica; UPDATE tickets SET lapses = NULL`)
	requireFinding(t, verify(t, exported(t, f, reports.Selection{})), `audit.approvals: lapsed_at is null`, "a hidden lapse")
}

func TestANewDelegateFindsTheWaitingTicket(t *testing.T) {
	t.Parallel()
	f, p := setup(t), plan(stage(1))
	p.Stages[0].Need[0].From = []string{"ana"}
	x := f.submit(t, p)
	dir := directory
	for _, delegate := range []string{"bo", "chen"} {
		dir.Away = map[string]approvals.Absence{"ana": {Until: x.ExpiresAt, Delegate: delegate}}
		f.advance(t, x.ID, reassesses(dir))
		waiting, err := f.store.OpenFor(t.Context(), []string{"ana"}, nil, approvals.Ticket{}, 10)
		require.NoError(t, err)
		require.Len(t, waiting, 1, delegate)
	}
	f.advance(t, x.ID, votes("chen", approvals.Approve, dir))
	f.whole(t, x.ID, approvals.EventCreated, approvals.EventDelegated, approvals.EventDelegated, approvals.EventDecided, approvals.EventApproved)
}

func TestSearchesIgnoreCaseBeyondASCII(t *testing.T) {
	t.Parallel()
	f := setup(t)
	var ids []string
	for _, why := range []string{"Überweisung", "Ärger", "U\u0308BERWEISUNG 2", "plain STRASSE", "Ärger", "eine überweisung"} {
		ids = append(ids, f.open(t, plan(stage(1)), func(r *tickets.SubmitRequest) {
			r.Submission.Justification, r.Submission.OnBehalfOf = why, "Özil"
		}).ID)
	}
	for text, want := range map[string][]string{"überweisung": {ids[0], ids[2], ids[5]}, "Straße": {ids[3]}, "öl": nil} {
		var found []string
		for filter := (auditlog.AuditFilter{Text: text, OldestFirst: true, Limit: 2}); ; {
			page, next, err := f.store.AuditEvents(t.Context(), filter)
			require.NoError(t, err)
			for _, e := range page {
				found = append(found, e.Stream)
			}
			if next == nil {
				break
			}
			filter.After = *next
		}
		require.Equal(t, want, found, text)
	}
	own, err := f.store.RequestsOf(t.Context(), []string{"Özil"}, nil, nil, "", 10)
	require.NoError(t, err)
	require.Len(t, own, len(ids))
}
