package slack_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// failLookup makes the next lookup of a user fail.
func (o *fixture) failLookup() {
	o.emu.AddFault(emulator.Fault{Method: "users.info", Kind: emulator.ServerError})
}

func TestClickCountsAfterAFailedLookup(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]emulator.Fault{
		"Dropped": {Kind: emulator.Drop}, "Failing": {Kind: emulator.ErrorReply}, "RateLimited": {Kind: emulator.RateLimited, RetryAfter: 30},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := setup(t)
			c := o.ask(t, oneApproval)
			fault.Method, fault.Times = "users.info", 10
			o.emu.AddFault(fault)
			o.mustClick(t, bo, c, render.ActionApprove)
			o.requireEphemeral(t, bo, "Countersign is still checking this")
			o.trail(t, c.ticket)
			o.emu.ClearFaults()
			require.Equal(t, 1, o.finishAll(t))
			o.trail(t, c.ticket, approvals.EventDecided, approvals.EventApproved)
			require.Contains(t, o.ephemerals(bo), "Done: your approval was counted. Request: POST /refunds ("+c.ticket+").")
		})
	}
}

// Slack still delivers clicks, but its Web API and response URLs are down.
func TestClickCountsAfterAnOutage(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, twoApprovals)
	o.emu.SetOutage(true)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.mustClick(t, chen, c, render.ActionApprove)
	require.NotEmpty(t, o.click(t, chen, c, render.ActionDeny).Warning, "no dialog can open")
	due, err := o.store.DueInbound(t.Context(), 0, 10)
	require.NoError(t, err)
	require.Len(t, due, 2)
	for _, in := range due {
		require.Error(t, o.handler.Finish(t.Context(), in))
	}
	o.emu.UpdateUser(chen, func(u *emulator.User) { u.IsRestricted = true })
	o.emu.SetOutage(false)
	for _, in := range due {
		require.NoError(t, o.handler.Finish(t.Context(), in))
	}
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventRefused)
	o.requireEphemeral(t, bo, "was counted. Request: ")
	o.requireEphemeral(t, chen, "is a guest")
}

func TestClickIsRefusedAtOnceIfOnlyAnOperatorCanHelp(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.emu.SetAuthError("token_revoked")
	o.mustClick(t, bo, c, render.ActionApprove)
	o.requireEphemeral(t, bo, "Slack refuses Countersign's token, so your click was not counted")
	o.requireRefused(t, c.ticket, approvals.ActorStranger, bo, approvals.CodeUnchecked)
}

func TestPlaceholderBecomesTheDialog(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	for user, action := range map[string]string{bo: render.ActionDeny, chen: render.ActionView, dev: render.ActionView} {
		o.failLookup()
		placeholder := o.openModal(t, user, c, action)
		require.Contains(t, placeholder.Text, "checking your account")
		require.NotContains(t, placeholder.Text, "refunds")
		require.Equal(t, 1, o.finishAll(t))
		require.Empty(t, o.ephemerals(user))
	}
	require.Contains(t, o.shownTo(t, dev), "You are not an approver")
	require.Contains(t, o.shownTo(t, chen), "/refunds")
	o.mustSubmitModal(t, bo, o.emu.OpenViews(bo)[0].ID, render.ReasonBlock, "not this customer")
	require.Equal(t, approvals.Denied, o.ticket(t, c.ticket).State)
}

func TestLateResultIsSentDirectlyIfTheDialogWasClosed(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, commented)
	view := o.openModal(t, bo, c, render.ActionApprove).ID
	o.halfAMinuteLater(t)
	o.failLookup()
	o.submitModal(t, bo, view, render.CommentBlock, "as agreed")
	_, err := o.emu.CloseView(t.Context(), bo, view)
	require.NoError(t, err)
	require.Equal(t, 1, o.finishAll(t))
	require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)
	require.Contains(t, o.emu.Messages("D02BO")[0].Text, "was counted. Request: DELETE /commented (tkt_")
}

func TestDenialDoesNotWaitForALookup(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	view := o.openDialog(t, bo, c)
	o.halfAMinuteLater(t)
	o.failLookup()
	o.mustSubmitModal(t, bo, view, render.ReasonBlock, "not this customer")
	o.mustClick(t, chen, c, render.ActionApprove)
	require.Equal(t, approvals.Denied, o.ticket(t, c.ticket).State)
}

func TestPageTurnsAfterAFailedLookup(t *testing.T) {
	t.Parallel()
	o := setup(t)
	first := o.openModal(t, bo, o.ask(t, long(oneApproval)), render.ActionView)
	o.halfAMinuteLater(t)
	o.failLookup()
	require.Equal(t, first.Text, o.turn(t, bo, first, render.ActionNext).Text)
	require.Equal(t, 1, o.finishAll(t))
	require.Contains(t, o.shownTo(t, bo), "Previous page")
}

func TestE2ESlowLookupLosesNoRequest(t *testing.T) {
	t.Parallel()
	o := setup(t, shortBudget)
	c := o.ask(t, oneApproval)
	o.emu.AddFault(emulator.Fault{Method: "users.info", Kind: emulator.Hang, Times: 10}) // the click may start a lookup of its own
	require.Contains(t, o.slash(t, bo, "").Text, "still checking")
	o.mustClick(t, bo, c, render.ActionApprove)
	o.emu.ClearFaults()
	o.emu.ReleaseHangs()
	require.Equal(t, 2, o.finishAll(t))
	require.Contains(t, strings.Join(o.ephemerals(bo), "\n"), "Waiting for you")
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventApproved)
}
