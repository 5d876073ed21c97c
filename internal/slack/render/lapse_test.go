package render_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func TestClosedCardMarksALapsedApproval(t *testing.T) {
	t.Parallel()
	ticket := approved(t, submitted(t, submission(), plan()), "bo", "chen")
	ticket.Decisions[0].LapsedAt = start
	require.Contains(t, textsOf(t, render.Card(viewOf(ticket, 0)).Blocks).all(), "Approved by <@U02CHEN>. The approval of <@U02BO> no longer counts.")

	p := plan()
	p.OnStale = approvals.StaleEnd
	failed, _ := changed(t, approved(t, submitted(t, submission(), p), "bo", "chen"), without("bo", "chen"), p)
	requireInOrder(t, cardText(t, viewOf(failed, 0)), "*Nothing was sent* (`approval_withdrawn`).", "The approvals of <@U02BO> and <@U02CHEN> no longer count")
}

func TestNoMessageAsksAnApproverWhoIsNotNeeded(t *testing.T) {
	t.Parallel()
	p := plan()
	p.Stages[0].Need = []approvals.ApproverSet{{From: []string{"security"}, Approvals: 1}, {From: []string{"oncall"}, Approvals: 1}}
	v := viewOf(approved(t, submitted(t, submission(), p), "bo"), 0)
	v.Reader = "chen"
	for _, m := range []render.Message{render.Card(v), render.Reminder(v, 1)} {
		text := textsOf(t, m.Blocks).all()
		require.Contains(t, text, "<@U02DEV>")
		require.NotContains(t, text, "<@U02CHEN>")
		require.NotContains(t, text, "Your decision is needed")
	}
}

func TestFingerprintLabelIsBounded(t *testing.T) {
	t.Parallel()
	v := viewOf(submitted(t, submission(), plan()), 0)
	v.Confirm, v.Fingerprint = approvals.ConfirmCode, strings.Repeat("f", 30_000)
	require.NoError(t, render.LintModal(render.NewReview(v).Modal(reviewHandle, 1, render.ReviewApprove)))
}
