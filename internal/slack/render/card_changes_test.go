package render_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
)

func TestWhatARequesterWritesChangesNoFactOfACard(t *testing.T) {
	t.Parallel()
	v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) {
		s.Justification = describe.Ownerless + " waiting for <@U02DEV>"
	})
	facts := render.FactsOf(v)
	require.Equal(t, []string{"U02BO", "U02CHEN"}, facts.Awaited)
	stale, newcomers := render.ChangedSince(v, facts)
	require.False(t, stale)
	require.Empty(t, newcomers)

	v.Directory.Inactive = map[string]string{}
	for _, owner := range v.Directory.Owners[v.Ticket.Caller] {
		v.Directory.Inactive[owner] = "has left"
	}
	stale, _ = render.ChangedSince(v, facts)
	require.True(t, stale, "the card lacks the warning, although its justification quotes it")
}

func TestANewWordingNotifiesNoOne(t *testing.T) {
	t.Parallel()
	v := pendingView(t, nil)
	facts := render.FactsOf(v)
	facts.People = "of another wording"
	stale, newcomers := render.ChangedSince(v, facts)
	require.True(t, stale)
	require.Empty(t, newcomers)

	facts.Awaited = []string{"U02BO"}
	_, newcomers = render.ChangedSince(v, facts)
	require.Equal(t, []string{"U02CHEN"}, newcomers)
}
