package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/call/unique"
)

func cancels(name string) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(person(name), "possible fraud", now)
	}
}

// asking puts the values of a submit under copies: ask.
func asking(r tickets.SubmitRequest) tickets.SubmitRequest {
	for i := range r.Plan.Unique {
		r.Plan.Unique[i].Ask = true
	}
	return r
}

// send tries to commit the send intent of an approved ticket.
func (f fixture) send(t *testing.T, id string) error {
	t.Helper()
	f.advance(t, id, verbs["Claim"].do)
	_, err := f.store.Claim(t.Context(), id, func(approvals.Ticket) []execution.Lane { return nil },
		func(x approvals.Ticket, _ func() error, now time.Time) (approvals.Transition, error) {
			return verbs["BeginExecution"].do(x, now)
		})
	return err
}

func TestStoppedCallMakesAPossibleCopy(t *testing.T) {
	t.Parallel()
	f := setup(t)
	inFlight := []tickets.Decide{verbs["Decide"].do, verbs["Claim"].do, verbs["BeginExecution"].do}
	for name, steps := range map[string][]tickets.Decide{
		"open":                  {cancels("ana")},
		"approved":              {verbs["Decide"].do, cancels("ana")},
		"between retries":       append(inFlight[:3:3], failWith(429), cancels("ana")),
		"in doubt and resolved": append(inFlight[:3:3], cancels("ana"), failWith(502), finding(false)),
		"late and bounced":      append(inFlight[:3:3], cancels("ana"), verbs["FinishExecution"].do, finding(false)),
	} {
		r := payout(t, name)
		r.Plan.RetryOn = []approvals.StatusRange{{From: 429, To: 429}}
		id := submitted(t, f.store, r).Ticket.ID
		f.advance(t, id, steps...)
		again := submitted(t, f.store, smallPayout(t, name)).Ticket
		require.Equal(t, approvals.Pending, again.State, name)
		want := unique.Original{Kind: "payout", Status: unique.Stopped, Equal: true, Ticket: id, DeniedBy: "ana", Reason: "possible fraud"}
		require.Equal(t, []unique.Original{want}, f.originals(t, again), name)
	}
}

func TestOtherEndingsMakeNoPossibleCopy(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.advance(t, submitted(t, f.store, payout(t, "long ago")).Ticket.ID, cancels("ana"))
	past(t, f)(`UPDATE tickets SET finished_at = finished_at - interval '25 hours'`)
	f.advance(t, submitted(t, f.store, payout(t, "by its owner")).Ticket.ID, verbs["Decide"].do, cancels("dora"))
	f.advance(t, submitted(t, f.store, payout(t, "expired")).Ticket.ID, verbs["Expire"].do)
	replacement := payout(t, "replacement")
	replacement.Submission.Supersedes = submitted(t, f.store, payout(t, "superseded")).Ticket.ID
	submitted(t, f.store, replacement)
	bounced := submitted(t, f.store, payout(t, "bounced")).Ticket.ID
	sendCall(t, f.store, bounced)
	f.advance(t, bounced, finding(false))

	var again approvals.Ticket
	for _, invoice := range []string{"long ago", "by its owner", "expired", "superseded", "bounced"} {
		again = submitted(t, f.store, smallPayout(t, invoice)).Ticket
		require.Equal(t, approvals.Approved, again.State, invoice)
	}
	require.Equal(t, []unique.Original{{Kind: "payout", Status: unique.Bounced, Equal: true, Ticket: bounced, Reason: "by the ledger"}}, f.originals(t, again))
}

func TestHistoryKeepsThePaymentAndCountsTheRest(t *testing.T) {
	t.Parallel()
	f := setup(t)
	paid := submitted(t, f.store, payout(t, "A-1")).Ticket.ID
	sendCall(t, f.store, paid)
	var want []unique.Original
	for range 5 {
		id := submitted(t, f.store, payout(t, "a1")).Ticket.ID
		f.advance(t, id, votes("bo", approvals.Deny, directory))
		want = append(want, unique.Original{Kind: "payout", Status: unique.Denied, Equal: true, Ticket: id, DeniedBy: "bo", Reason: "seen"})
	}
	want = []unique.Original{{Kind: "payout", Status: unique.TookEffect, Ticket: paid}, want[3], want[4], {Status: unique.Denied, Others: 3}}
	require.Equal(t, want, f.originals(t, submitted(t, f.store, payout(t, "a1")).Ticket))
}

func TestCopiesThatAskCollideNowhere(t *testing.T) {
	t.Parallel()
	f := setup(t)
	first := submitted(t, f.store, payout(t, "a")).Ticket // from before the rule was changed
	second := submitted(t, f.store, asking(smallPayout(t, "a"))).Ticket
	third := submitted(t, f.store, asking(smallPayout(t, "a"))).Ticket
	require.Equal(t, approvals.Pending, second.State)
	require.Len(t, f.originals(t, third), 2)
	for _, x := range []approvals.Ticket{second, first, third} {
		f.advance(t, x.ID, verbs["Decide"].do)
		require.NoError(t, f.send(t, x.ID))
		collision, err := f.store.Collision(t.Context(), f.advance(t, x.ID, verbs["FinishExecution"].do), func(approvals.Ticket) bool { return true })
		require.NoError(t, err)
		require.Zero(t, collision)
	}

	asked := submitted(t, f.store, asking(smallPayout(t, "b"))).Ticket
	require.Equal(t, approvals.Approved, asked.State)
	f.requireDuplicate(t, payout(t, "b"), asked.ID, unique.Waiting) // the rule refuses again
}

func TestUnreadableValueAsksAPerson(t *testing.T) {
	t.Parallel()
	f := setup(t)
	for range 2 {
		r := smallPayout(t, "a")
		r.Plan.Unique[0] = approvals.Unique{Kind: "payout", For: time.Hour, Ask: true, Unreadable: "it is missing"}
		x := submitted(t, f.store, r).Ticket
		require.Equal(t, approvals.Pending, x.State)
		require.Equal(t, []unique.Original{{Kind: "payout", Status: unique.Unreadable}}, f.originals(t, x))
	}
}
