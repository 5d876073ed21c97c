package slack_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/slack/render"
)

// An attacker who can write to the database can point a handle at another ticket.
func TestButtonIsBoundToItsTicket(t *testing.T) {
	t.Parallel()
	o := setup(t)
	shown, other := o.ask(t, oneApproval), o.ask(t, oneApproval)
	o.execAsSuperuser(t, `UPDATE cards SET channel = 'C0ELSEWHERE' WHERE ticket_id = $1`, other.ticket)
	o.execAsSuperuser(t, `UPDATE cards SET ticket_id = $1, digest = (SELECT digest FROM calls WHERE ticket_id = $1) WHERE ticket_id = $2`, other.ticket, shown.ticket)
	o.click(t, bo, shown, render.ActionApprove)
	require.Empty(t, o.ticket(t, other.ticket).Decisions)
	o.requireRefused(t, other.ticket, approvals.ActorPerson, "bo", approvals.CodeNotFound)
	require.Contains(t, o.logs.String(), "a button that was shown with another request")
}

func TestE2EFullViewIsBoundToItsTicket(t *testing.T) {
	t.Parallel()
	o := setup(t)
	shown, other := o.ask(t, long(oneApproval)), o.ask(t, long(oneApproval))
	o.readToTheEnd(t, o.openModal(t, bo, other, render.ActionApprove))
	theirs := o.reviewOf(t, bo)
	view := o.readToTheEnd(t, o.openModal(t, bo, shown, render.ActionApprove))
	o.execAsSuperuser(t, `UPDATE slack_reviews r SET card = x.card, ticket_id = x.ticket_id, digest = x.digest, rendered = x.rendered
		FROM slack_reviews x WHERE x.handle = $1 AND r.handle = $2`, theirs, o.reviewOf(t, bo))
	o.approveFrom(t, bo, view.ID, nil)
	require.Empty(t, o.ticket(t, other.ticket).Decisions)
	o.trail(t, other.ticket, approvals.EventViewed, approvals.EventRefused)
}

func TestClickOnACardThatARestoreLostSaysSo(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.execAsSuperuser(t, `INSERT INTO audit_status (part, timeline) VALUES ('signer', '7/00000001')`)
	dbtest.Eventually(t, "the restore is noticed", func() bool {
		require.NoError(t, o.store.LookAtLog(t.Context()))
		return !o.store.SetBack().IsZero()
	})
	o.send(t, o.payload(t, bo, c, render.ActionApprove, set("h_"+strings.Repeat("0", 32), "actions", "value")))
	o.requireEphemeral(t, bo, "restored from a backup that does not have this card")
}

// The cards are redrawn one by one, so a click can come before the warning.
func TestClickOnACardFromBeforeARestoreOpensTheWarning(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.restore(t)
	view := o.openModal(t, bo, c, render.ActionApprove)
	require.Contains(t, view.Text, "may already have been sent")
	o.trail(t, c.ticket, approvals.EventViewed)
	require.True(t, o.approveFrom(t, bo, view.ID, nil).Closed)
	o.trail(t, c.ticket, approvals.EventViewed, approvals.EventDecided, approvals.EventApproved)
}

func TestBreakGlassOnACardFromBeforeARestoreShowsTheWarning(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, withGlass)
	require.NotContains(t, o.openModal(t, bo, c, render.ActionBreakGlass).Text, "may already have been sent")
	o.restore(t)
	require.Contains(t, o.openModal(t, bo, c, render.ActionBreakGlass).Text, "may already have been sent")
}

// restore makes the store notice that the database was restored.
func (o *fixture) restore(t *testing.T) {
	t.Helper()
	o.execAsSuperuser(t, `INSERT INTO audit_status (part, held_since) VALUES ('signer', clock_timestamp())`)
	dbtest.Eventually(t, "the restore is noticed", func() bool {
		require.NoError(t, o.store.LookAtLog(t.Context()))
		return !o.store.SetBack().IsZero()
	})
}
