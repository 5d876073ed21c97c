package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

func (f fixture) historyOf(t *testing.T, of approvals.Ticket) repeat.History {
	t.Helper()
	found, err := f.store.Histories(t.Context(), &policy.Config{}, of)
	require.NoError(t, err)
	return found[of.ID]
}

func TestWarningCountsBackFromTheSubmit(t *testing.T) {
	t.Parallel()
	f := setup(t)
	sendCall(t, f.store, f.submitBody(t, "bot", `1`).ID)
	doubt := f.submitBody(t, "bot", `2`).ID
	for _, name := range []string{"Decide", "Claim", "BeginExecution"} {
		f.advance(t, doubt, verbs[name].do)
	}
	f.advance(t, doubt, failWith(502))
	past(t, f)(`UPDATE tickets SET finished_at = finished_at - interval '25 hours'`)

	waiting := f.submitBody(t, "bot", `1`)
	require.Empty(t, f.historyOf(t, waiting).Sent)
	waiting.CreatedAt = waiting.CreatedAt.Add(-9 * time.Hour)
	require.Len(t, f.historyOf(t, waiting).Sent, 1, "the search for a newer ticket has not erased it")

	waiting = f.submitBody(t, "bot", `2`)
	require.Len(t, f.historyOf(t, waiting).Sent, 1)
	f.advance(t, doubt, finding(true))
	require.Len(t, f.historyOf(t, waiting).Sent, 1, "a doubt that is confirmed stays")
}

func TestOnlyAWriteToTheSameObjectOverwrites(t *testing.T) {
	t.Parallel()
	f := setup(t)
	write := func(method, query, account string) approvals.Ticket {
		return f.submitBody(t, "bot", `{}`, func(r *tickets.SubmitRequest) {
			call := &r.Submission.Call
			call.Method, call.Query = method, query
			call.Headers = []approvals.Header{{Name: "Stripe-Account", Value: account}, {Name: "X-Amz-Meta-Project", Value: method}}
		})
	}
	waiting := write("DELETE", "id=1&hard=1", "a")
	sendCall(t, f.store, write("DELETE", "id=3&hard=1", "a").ID)
	sendCall(t, f.store, write("PUT", "id=1&hard=1", "b").ID)
	require.Empty(t, f.historyOf(t, waiting).Newer)
	sendCall(t, f.store, write("PUT", "hard=1&id=%31", "a").ID)
	require.Len(t, f.historyOf(t, waiting).Newer, 1)
}

func TestHiddenValueLeavesANoteThatConfirmsNoGuess(t *testing.T) {
	t.Parallel()
	f := setup(t)
	hide := func(r *tickets.SubmitRequest) { r.Plan.Redact = []string{"body.iban"} }
	sendCall(t, f.store, f.submitBody(t, "bot", `{"iban":"DE1","amount":5}`, hide).ID)
	for body, want := range map[string]bool{`{"amount":5,"iban":"DE1"}`: true, `{"amount":5,"iban":"DE22"}`: true, `{"amount":6,"iban":"DE1"}`: false} {
		x := f.submitBody(t, "forms", body, hide)
		h := f.historyOf(t, x)
		require.Equal(t, []bool{want, want, false, false}, []bool{h.Uncompared, h.LooksAlike, h.Duplicate, h.WithoutDuplicates().Uncompared}, body)
		f.advance(t, x.ID, verbs["Cancel"].do)
	}
	require.True(t, f.historyOf(t, f.submitBody(t, "forms", `{"iban":"DE1","amount":5}`)).Uncompared)
}
