package briefing_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/call/repeat"
)

func TestOtherCallsToAPathMatterOnlyIfTheCallSetsState(t *testing.T) {
	t.Parallel()
	h := repeat.History{Nearby: []repeat.Past{{ID: "tkt_1"}}}
	require.Empty(t, briefing.OfHistory(approvals.Ticket{}, h))
	h.SetsState = true
	require.Len(t, briefing.OfHistory(approvals.Ticket{}, h), 1)
}

func TestHistoryNamesAtMostThreeDeniers(t *testing.T) {
	t.Parallel()
	for want, names := range map[string][]string{
		"ana": {"ana", "ana"}, "ana and bo": {"ana", "bo"}, "ana, bo and others": {"ana", "bo", "chen", "dan"},
	} {
		lines := briefing.OfHistory(approvals.Ticket{}, repeat.History{Denied: []repeat.Past{{DeniedBy: names}}})
		require.Equal(t, "The same call was denied by "+want, lines[0].Words[0].Text)
	}
}

func TestDenialByARuleAndACallWithoutEffectAreNotGrave(t *testing.T) {
	t.Parallel()
	b := briefing.OfHistory(approvals.Ticket{}, repeat.History{Denied: []repeat.Past{{}}, Sent: []repeat.Past{{Failed: true, NoEffect: true}}, Uncompared: true})
	require.Len(t, b, 3)
	require.False(t, b.NeedsOwnTick())
	require.True(t, briefing.OfHistory(approvals.Ticket{}, repeat.History{Uncompared: true, LooksAlike: true}).NeedsOwnTick())
	for _, item := range b {
		require.NotContains(t, item.Sentence(approvals.Directory{}), "sent")
	}
}
