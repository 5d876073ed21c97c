package repeat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

var noon = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)

// putTicket returns a PUT that was submitted and sent some minutes after noon. status is that of its response, or 0 for none.
func putTicket(id string, submitted, sent time.Duration, state approvals.State, status int) approvals.Ticket {
	t := approvals.Ticket{
		ID: id, State: state, Call: approvals.Call{Method: "PUT"},
		CreatedAt: noon.Add(submitted * time.Minute), FinishedAt: noon.Add(sent * time.Minute),
	}
	if status != 0 {
		t.Result, t.ExecutionStartedAt = &approvals.ResultSummary{Status: status}, t.FinishedAt
	}
	return t
}

func TestFailedCallIsHarmlessOnlyIfItCertainlyHadNoEffect(t *testing.T) {
	t.Parallel()
	waiting := putTicket("waiting", 0, 0, approvals.Pending, 0)
	for _, c := range []struct {
		state   approvals.State
		status  int
		finding approvals.State
		grave   bool
	}{
		{approvals.Failed, 0, "", false},
		{approvals.Failed, 402, "", false},
		{approvals.Failed, 200, "", true},
		{approvals.Failed, 303, "", true},
		{approvals.Failed, 504, "", true},
		{approvals.Failed, 504, approvals.Succeeded, true},
		{approvals.Failed, 504, approvals.Failed, false},
		{approvals.Succeeded, 0, approvals.Failed, false},
		{approvals.OutcomeUnknown, 0, "", true},
		{approvals.Cancelled, 0, "", false},
	} {
		other := putTicket("other", 1, 2, c.state, c.status)
		if c.finding != "" {
			other.Finding = &approvals.Finding{Outcome: c.finding}
		}
		found := []repeat.Other{{Ticket: other}}
		require.Equal(t, c.grave, repeat.NewHistory(waiting, repeat.Found{Same: found, Now: noon}).Duplicate, "the same call: %v", c)
		require.Equal(t, c.grave, repeat.NewHistory(waiting, repeat.Found{Writes: found, Now: noon}).Newer != nil, "a newer write: %v", c)
	}
}

func TestHistoryBeginsWithTheCallThatWasSentLast(t *testing.T) {
	t.Parallel()
	h := repeat.NewHistory(putTicket("third", 9, 0, approvals.Pending, 0), repeat.Found{Now: noon, Same: []repeat.Other{
		{Exact: true, Ticket: putTicket("B", 2, 3, approvals.Succeeded, 200)}, {Exact: true, Ticket: putTicket("A", 1, 4, approvals.Succeeded, 200)},
	}})
	require.Equal(t, []string{"A", "B"}, []string{h.Sent[0].ID, h.Sent[1].ID})
}

func TestApprovedNewerWriteCountsUnlessItIsScheduledForLater(t *testing.T) {
	t.Parallel()
	waiting, newer := putTicket("waiting", 0, 0, approvals.Pending, 0), putTicket("newer", 1, 0, approvals.Approved, 0)
	newer.ApprovedAt = noon.Add(2 * time.Minute)
	history := func() repeat.History {
		return repeat.NewHistory(waiting, repeat.Found{Writes: []repeat.Other{{Ticket: newer}}, Now: noon.Add(time.Hour)})
	}
	require.Len(t, history().Newer, 1)
	newer.NotBefore = noon.Add(2 * time.Hour)
	require.Empty(t, history().Newer)
}
