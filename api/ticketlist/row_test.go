package ticketlist_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/ticketlist"
	"countersign/approvals"
	"countersign/policy"
)

func TestRowNamesOnlyTheDecisionsThatCount(t *testing.T) {
	t.Parallel()
	row := ticketlist.NewRow(approvals.Ticket{Decisions: []approvals.Decision{
		{Person: "mo", Verdict: approvals.GlassBroken, LapsedAt: time.Unix(1, 0)},
		{Person: "ana", Verdict: approvals.Approve},
		{Person: "cy", For: "bo", Verdict: approvals.Approve},
	}}, &policy.Config{}, time.Unix(2, 0), time.Time{})
	require.Equal(t, "ana, cy for bo", row.Approved)
	require.False(t, row.Through.BrokeGlass)
}

func TestCommaInANameIsNoSecondApprover(t *testing.T) {
	t.Parallel()
	decisions := []approvals.Decision{{Person: "Smith, Sam", Verdict: approvals.Approve}, {Person: "ana", Verdict: approvals.Approve}}
	row := ticketlist.NewRow(approvals.Ticket{Decisions: decisions}, &policy.Config{}, time.Unix(2, 0), time.Time{})
	require.Equal(t, "Smith Sam, ana", row.Approved)
}

func TestRowNamesAPersonOnceForTwoRounds(t *testing.T) {
	t.Parallel()
	decisions := []approvals.Decision{{Person: "ana", Verdict: approvals.Approve}, {Person: "ana", Stage: 1, Verdict: approvals.Approve}}
	require.Equal(t, "ana", ticketlist.NewRow(approvals.Ticket{Decisions: decisions}, &policy.Config{}, time.Unix(2, 0), time.Time{}).Approved)
}
