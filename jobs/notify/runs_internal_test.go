package notify

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/slackstate"
)

func TestCountsOfARunArePaced(t *testing.T) {
	t.Parallel()
	const startVersion = 6
	start := time.Unix(1_800_000_000, 0)
	s := snapshot{ticket: approvals.Ticket{
		ID: "run", State: approvals.Executing, Version: startVersion, Plan: approvals.Plan{Run: &approvals.RunScope{}},
		Grant: &approvals.Grant{ID: "run", ExpiresAt: start.Add(time.Hour)},
	}}
	var pacer countPacer
	card, edits := slackstate.Card{Shown: startVersion - 1}, 0
	update := func(now time.Time) {
		if pacer.delay(Outgoing{onlyCounts: s.onlyCounts(card, now)}, now) == 0 {
			card.Shown = s.ticket.Version
			edits++
		}
	}
	for call := range 200 { // ten calls a second
		s.ticket.Version++
		s.ticket.Grant.Used++
		update(start.Add(time.Duration(call) * 100 * time.Millisecond))
	}
	require.Equal(t, 5, edits, "one for the start, and one every five seconds")

	s.ticket.Grant.Ended = &approvals.GrantEnd{State: approvals.GrantRevoked}
	update(start.Add(20 * time.Second))
	require.Equal(t, 6, edits, "the end does not wait")
}

func TestCallOfARunGetsNoNoticeToRepeatIt(t *testing.T) {
	t.Parallel()
	s := snapshot{
		ticket: approvals.Ticket{ID: "call", State: approvals.Approved, OnBehalfOf: "dora", Plan: approvals.Plan{OnRepeat: true}},
		dir:    approvals.Directory{People: map[string]approvals.Person{"dora": {Name: "dora", Slack: "U0DORA"}}},
	}
	require.Len(t, s.planRepeatNotice(), 1)
	s.ticket.Grant = &approvals.Grant{ID: "run"}
	require.Empty(t, s.planRepeatNotice())
}
