package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/retention"
	"countersign/db/tickets"
)

func TestOnlyOldFinishedTicketsWithAKeyAreShreddable(t *testing.T) {
	t.Parallel()
	f := setup(t)
	after := func(names ...string) string { return prepare(t, f.store, verb{after: names}) }
	due := []string{after("Cancel"), after("Decide", "Claim", "BeginExecution", "FinishExecution"), after("Cancel")}
	after()
	after("Decide", "Claim", "BeginExecution", "Abandon")
	done, keyless := after("Cancel", "Shred"), after("Cancel")
	super := superuser(t, f.url)
	exec(t, super, `SET session_replication_role = replica`)
	exec(t, super, `DELETE FROM ticket_keys WHERE ticket_id = $1`, keyless)
	var border time.Time
	require.NoError(t, super.QueryRow(t.Context(), `SELECT clock_timestamp()`).Scan(&border))
	young := after("Cancel")

	var got []string
	for from := ""; ; {
		page, err := f.store.Shreddable(t.Context(), border, from, 2)
		require.NoError(t, err)
		if len(page) == 0 {
			break
		}
		got, from = append(got, page...), page[len(page)-1]
	}
	require.Equal(t, due, got, "in pages, without %s and %s", done, young)
	left, err := f.store.Unshredded(t.Context(), border)
	require.NoError(t, err)
	require.Equal(t, retention.Unshredded{Due: 3, Open: 1, InDoubt: 1, Keyless: 1}, left)
	for _, id := range got {
		f.advance(t, id, verbs["Shred"].do)
		requireChain(t, f.store, id)
	}
	left, err = f.store.Unshredded(t.Context(), border)
	require.NoError(t, err)
	require.Zero(t, left.Due)
}

func TestFailedCallInDoubtIsShreddedOnlyAfterItsFinding(t *testing.T) {
	t.Parallel()
	f := setup(t)
	inDoubt, refused := f.failedCall(t, approvals.ActionApprove, "POST", 502), f.failedCall(t, approvals.ActionApprove, "POST", 404)
	border := time.Now().Add(time.Hour) //nolint:forbidigo // compared with the database's clock, on this machine
	requireLeft := func(want retention.Unshredded, due ...string) {
		t.Helper()
		ids, err := f.store.Shreddable(t.Context(), border, "", 10)
		require.NoError(t, err)
		require.ElementsMatch(t, due, ids)
		left, err := f.store.Unshredded(t.Context(), border)
		require.NoError(t, err)
		require.Equal(t, want, left)
	}
	requireLeft(retention.Unshredded{Due: 1, InDoubt: 1}, refused)
	_, err := f.store.Advance(t.Context(), tickets.Ref{ID: inDoubt}, verbs["Shred"].do)
	require.ErrorContains(t, err, "resolve it first")

	f.advance(t, inDoubt, finding(false))
	requireLeft(retention.Unshredded{Due: 2}, inDoubt, refused)
	f.advance(t, inDoubt, verbs["Shred"].do)
}

func TestAnsweredCallInDoubtIsShreddedIfNoPersonApprovedIt(t *testing.T) {
	t.Parallel()
	f := setup(t)
	allowed := f.failedCall(t, approvals.ActionAllow, "POST", 502)
	reserving := f.submitBody(t, "bot", `{}`, func(r *tickets.SubmitRequest) {
		r.Plan.Action, r.Plan.Stages = approvals.ActionAllow, nil
		r.Plan.Unique = []approvals.Unique{{Kind: "payout", For: time.Hour, Hash: [32]byte{1}}}
	}).ID
	f.advance(t, reserving, verbs["Claim"].do, verbs["BeginExecution"].do, failWith(200))

	border := time.Now().Add(time.Hour) //nolint:forbidigo // compared with the database's clock, on this machine
	ids, err := f.store.Shreddable(t.Context(), border, "", 10)
	require.NoError(t, err)
	require.Equal(t, []string{allowed}, ids)
	f.advance(t, allowed, verbs["Shred"].do)
	_, err = f.store.Advance(t.Context(), tickets.Ref{ID: reserving}, verbs["Shred"].do)
	require.ErrorContains(t, err, "resolve it first")
	f.advance(t, allowed, finding(true))
}
