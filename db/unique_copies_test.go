package db_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/call/unique"
	"countersign/policy"
)

func (f fixture) originals(t *testing.T, x approvals.Ticket) []unique.Original {
	t.Helper()
	histories, err := f.store.Histories(t.Context(), &policy.Config{}, x)
	require.NoError(t, err)
	originals := histories[x.ID].Originals
	for i := range originals {
		originals[i].At = time.Time{}
	}
	return originals
}

func smallPayout(t *testing.T, invoice string) tickets.SubmitRequest {
	t.Helper()
	return forInvoices(budgeted(t, "job", "1"), invoice)
}

func TestNoBudgetCoversAPossibleCopy(t *testing.T) {
	t.Parallel()
	f := setup(t)
	first := submitted(t, f.store, smallPayout(t, "INV-007")).Ticket
	require.Equal(t, approvals.Approved, first.State)
	second := submitted(t, f.store, smallPayout(t, "inv 7")).Ticket
	require.Equal(t, approvals.Pending, second.State)
	require.Equal(t, []unique.Original{{Kind: "payout", Status: unique.Waiting, Ticket: first.ID}}, f.originals(t, second))

	onlyBudget := smallPayout(t, "INV7")
	onlyBudget.Plan = approvals.Plan{Action: approvals.ActionDeny, Reason: "no rule matches this call"}
	require.Contains(t, submitted(t, f.store, onlyBudget).Ticket.Problem.Detail, "may be a copy of another payout; no rule matches")
	plain := forInvoices(request(t, allowed()), "INV.7")
	require.Equal(t, approvals.Approved, submitted(t, f.store, plain).Ticket.State)
	require.Equal(t, 1, f.number(t, `SELECT count(*) FROM budget_uses`))
}

func TestNoStandingApprovalCoversAPossibleCopy(t *testing.T) {
	t.Parallel()
	f := setup(t)
	submit := func(invoice string) approvals.Ticket {
		return submitted(t, f.store, forInvoices(request(t, grantPlan("c")), invoice)).Ticket
	}
	f.advance(t, submit("A-1").ID, approveWithGrant(5))
	require.Equal(t, approvals.Approved, submit("A-2").State)
	require.Equal(t, approvals.Pending, submit("a1").State)
}

func TestOnlyAPersonsDenialWithinForMakesAPossibleCopy(t *testing.T) {
	t.Parallel()
	f := setup(t)
	deny := func(invoice string) string {
		id := submitted(t, f.store, payout(t, invoice)).Ticket.ID
		f.advance(t, id, votes("bo", approvals.Deny, directory))
		return id
	}
	deny("old")
	rewrite := past(t, f)
	rewrite(`UPDATE tickets SET finished_at = finished_at - interval '25 hours'`)
	f.advance(t, submitted(t, f.store, payout(t, "withdrawn")).Ticket.ID, verbs["Cancel"].do)
	for _, invoice := range []string{"old", "withdrawn"} {
		require.Equal(t, approvals.Approved, submitted(t, f.store, smallPayout(t, invoice)).Ticket.State, invoice)
	}
	byRelease := deny("a")
	rewrite(`DELETE FROM similar_values`) // 0.10.0 stored none
	for invoice, want := range map[string]unique.Original{"a": {Ticket: byRelease, Equal: true}, "B": {Ticket: deny("b")}} {
		again := submitted(t, f.store, smallPayout(t, invoice)).Ticket
		require.Equal(t, approvals.Pending, again.State)
		want.Kind, want.Status, want.DeniedBy, want.Reason = "payout", unique.Denied, "bo", "seen"
		require.Equal(t, []unique.Original{want}, f.originals(t, again))
	}
}

func TestCallDuringARestoreStopStaysAPossibleCopy(t *testing.T) {
	t.Parallel()
	f := setup(t)
	rewrite := past(t, f)
	rewrite(`INSERT INTO audit_status (part, reason, red_since, held, held_since) VALUES ('signer', 'restored', now(), true, now())`)
	during := submitted(t, f.store, smallPayout(t, "A-01-02")).Ticket
	rewrite(`UPDATE audit_status SET held = false`)
	require.Equal(t, approvals.Pending, during.State)
	require.Equal(t, []unique.Original{{Kind: "payout", Status: unique.Lost}}, f.originals(t, during))
	require.Equal(t, approvals.Approved, submitted(t, f.store, smallPayout(t, "b")).Ticket.State)
}

func TestBudgetCoversOneOfConcurrentSimilarCalls(t *testing.T) {
	t.Parallel()
	f := setup(t)
	stores := []*db.Store{f.store, dbtest.Store(t, dbtest.BatchPool(t, f.url), &dbtest.Outbox{})}
	var all sync.WaitGroup
	for i := range 30 * 4 {
		r := forInvoices(budgeted(t, "b"+strconv.Itoa(i%4), "1"), []string{"a", "A", "a-", "a0"}[i%4]+strconv.Itoa(1+i/4))
		all.Go(func() {
			_, err := stores[i%2].Submit(t.Context(), r)
			assert.NoError(t, err)
		})
	}
	all.Wait()
	require.Equal(t, 30, f.number(t, `SELECT count(*) FROM budget_uses`))
	require.Equal(t, 90, f.number(t, `SELECT count(*) FROM tickets WHERE state = 'pending'`))
}

func TestOnlyAFindingThatChangesTheEffectRestartsFor(t *testing.T) {
	t.Parallel()
	f := setup(t)
	id := submitted(t, f.store, payout(t, "rent")).Ticket.ID
	sendCall(t, f.store, id)
	past(t, f)(`UPDATE tickets SET finished_at = finished_at - interval '25 hours'`)
	f.advance(t, id, finding(true))
	require.Zero(t, f.number(t, `SELECT count(*) FROM reservations`))
	f.advance(t, id, finding(false))
	f.advance(t, id, finding(true))
	f.requireDuplicate(t, payout(t, "rent"), id, unique.TookEffect)
}

func TestFailureInsideA2xxKeepsItsValues(t *testing.T) {
	t.Parallel()
	f := setup(t)
	fail := func(r tickets.SubmitRequest) approvals.Ticket {
		x := submitted(t, f.store, r).Ticket
		for _, step := range []tickets.Decide{verbs["Decide"].do, verbs["Claim"].do, verbs["BeginExecution"].do, failWith(200)} {
			x = f.advance(t, x.ID, step)
		}
		return x
	}
	require.False(t, fail(payout(t)).EndedInDoubt())
	f.requireDuplicate(t, payout(t, "a"), fail(payout(t, "a")).ID, unique.InDoubt)
}

func TestReplacementOfABouncedCallNeedsANewKey(t *testing.T) {
	t.Parallel()
	f := setup(t)
	keyed := func(invoice, key string) tickets.SubmitRequest {
		r := payout(t, invoice)
		r.Submission.Call.Headers = []approvals.Header{{Name: "Idempotency-Key", Value: key}}
		return r
	}
	bounced, unkeyed := submitted(t, f.store, keyed("a", "k")).Ticket.ID, submitted(t, f.store, payout(t, "b")).Ticket
	for _, id := range []string{bounced, unkeyed.ID} {
		sendCall(t, f.store, id)
		f.advance(t, id, finding(false))
	}
	for _, r := range []tickets.SubmitRequest{keyed("a", "k"), keyed("b", unkeyed.DefaultKey())} {
		_, err := f.store.Submit(t.Context(), r)
		require.ErrorContains(t, err, "a new Idempotency-Key")
	}
	failed := submitted(t, f.store, keyed("a", "other")).Ticket.ID
	for _, step := range []tickets.Decide{verbs["Decide"].do, verbs["Claim"].do, verbs["BeginExecution"].do, failWith(502), finding(false)} {
		f.advance(t, failed, step)
	}
	require.Equal(t, approvals.Pending, submitted(t, f.store, keyed("a", "other")).Ticket.State, "after a 502, the same key is the safe retry")
}

func TestRefusalUnderOnRepeatSaysToRepeatOrCancel(t *testing.T) {
	t.Parallel()
	f := setup(t)
	held := payout(t, "a")
	held.Plan.OnRepeat = true
	submitted(t, f.store, held)
	_, err := f.store.Submit(t.Context(), payout(t, "a"))
	var duplicate *unique.DuplicateError
	require.ErrorAs(t, err, &duplicate)
	require.Contains(t, duplicate.First.Refusal(), "Repeat that request exactly, or cancel the ticket")
	require.Contains(t, duplicate.First.Named(false).Refusal(), "ask an operator")
}

func TestCorrectionStopsASimilarCallThatABudgetCovers(t *testing.T) {
	t.Parallel()
	f := setup(t)
	first := submitted(t, f.store, payout(t, "HM-1")).Ticket.ID
	sendCall(t, f.store, first)
	f.advance(t, first, finding(false))
	covered, asked := submitted(t, f.store, smallPayout(t, "hm1")).Ticket.ID, submitted(t, f.store, payout(t, "hm 1")).Ticket.ID
	f.advance(t, first, finding(true))
	f.advance(t, asked, verbs["Decide"].do)
	for id, want := range map[string]approvals.Code{covered: approvals.CodeDuplicate, asked: ""} {
		f.advance(t, id, verbs["Claim"].do)
		_, err := f.store.Claim(t.Context(), id, func(approvals.Ticket) []execution.Lane { return nil },
			func(x approvals.Ticket, _ func() error, now time.Time) (approvals.Transition, error) {
				return verbs["BeginExecution"].do(x, now)
			})
		require.Equal(t, want, approvals.ErrorCode(err), err)
	}
}
