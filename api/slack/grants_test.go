package slack_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

func TestE2EStandingApprovalsInSlack(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("  - name: two-people\n", "  - name: two-people\n    grants: {max_duration: 1h, max_calls: 5, same: [path]}\n")
	const call = `{"upstream":"billing","method":"PUT","path":"/customers/42"}`
	similar := map[string]string{render.SimilarBlock: "1800/5"}

	// chen approves only this call while bo's full view is open.
	c := o.ask(t, call)
	view := o.openModal(t, bo, c, render.ActionView)
	require.Contains(t, view.Text, `path is "/customers/42"`)
	o.mustClick(t, chen, c, render.ActionApprove)
	require.Contains(t, o.approveFrom(t, bo, view.ID, similar).Errors[render.CommentBlock], "approve only this call")
	require.True(t, o.approveFrom(t, bo, view.ID, map[string]string{render.SimilarBlock: "once"}).Closed)
	require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)
	require.Nil(t, o.ticket(t, c.ticket).Grant)

	c = o.ask(t, call)
	for _, user := range []string{bo, chen} {
		require.True(t, o.approveFrom(t, user, o.openModal(t, user, c, render.ActionSimilar).ID, nil).Closed, "similar calls are preselected")
	}
	shown, err := o.store.Rendering(t.Context(), c.ticket, o.ticket(t, c.ticket).Decisions[0].Rendered)
	require.NoError(t, err)
	require.Contains(t, string(shown), "Similar calls: ", "the scope is part of the record")
	use := o.submit(t, call)
	require.True(t, o.ticket(t, use).UsesGrant())

	c = o.show(t, c.ticket) // the closed card
	o.rewrite("{name: fay, slack: U02FAY}", "{name: fay, slack: U02DEV}")
	o.mustClick(t, dev, c, render.ActionRevoke)
	o.requireEphemeral(t, dev, "can revoke this standing approval")
	require.Nil(t, o.ticket(t, c.ticket).Grant.Ended)
	o.mustClick(t, ana, c, render.ActionRevoke)
	require.Equal(t, "revoked by ana", o.ticket(t, c.ticket).Grant.Ended.String())
	require.Equal(t, approvals.Pending, o.ticket(t, use).State)
}

func TestSimilarDialogKeepsItsChoiceAcrossPages(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("  - name: one-person\n", "  - name: one-person\n    grants: {max_duration: 1h, max_calls: 5}\n")
	c := o.ask(t, `{"upstream":"billing","method":"POST","path":"/refunds","body":"`+strings.Repeat("x", 10_000)+`"}`)
	view := o.openModal(t, bo, c, render.ActionSimilar)
	for _, turn := range []string{render.ActionNext, render.ActionPrev, render.ActionNext} {
		_, err := o.emu.Do(t.Context(), emulator.Action{User: bo, ViewID: view.ID, BlockID: "act", ActionID: turn})
		require.NoError(t, err)
		require.Contains(t, o.emu.OpenViews(bo)[0].Text, "May differ: any other value")
	}
	require.True(t, o.approveFrom(t, bo, view.ID, nil).Closed)
	require.True(t, o.ticket(t, c.ticket).OwnsGrant())
}
