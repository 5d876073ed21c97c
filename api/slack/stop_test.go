package slack_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/slack/render"
)

// approvedCard returns the card of a call that bo has approved, and that no worker sends.
func (o *fixture) approvedCard(t *testing.T) card {
	t.Helper()
	c := o.ask(t, unique(oneApproval))
	o.mustClick(t, bo, c, render.ActionApprove)
	return o.show(t, c.ticket)
}

func (o *fixture) beginSending(t *testing.T, id string) {
	t.Helper()
	dir := o.facts.Policy().Directory()
	_, err := o.store.Advance(t.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		claimed, err := x.Claim("w", dir, x.Plan, now)
		if err != nil {
			return claimed, err
		}
		begun, err := claimed.Ticket.BeginExecution(claimed.Ticket.Epoch, "w", x.Digest, dir, x.Plan, now)
		return claimed.Then(begun), err
	})
	require.NoError(t, err)
}

func TestStopCancelsAnApprovedCall(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("{name: fay, slack: U02FAY}", "{name: fay, slack: U02DEV}")
	c := o.approvedCard(t)
	require.Nil(t, o.mustClick(t, dev, c, render.ActionStop).OpenedView)
	o.requireEphemeral(t, dev, "Only an approver of this call, a requester or an operator can stop it")

	o.rewrite("{name: fay, slack: U02FAY}", "{name: fay, slack: U02DEV}", "upstreams:\n  - {name: billing", "operators: [fay]\nupstreams:\n  - {name: billing")
	for user, name := range map[string]string{bo: "bo", chen: "chen", ana: "ana", dev: "fay"} {
		c := o.approvedCard(t)
		view := o.openModal(t, user, c, render.ActionStop)
		require.Contains(t, o.giveReason(t, user, view.ID, "  ").Errors[render.ReasonBlock], "give a reason")
		require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)
		o.mustSubmitModal(t, user, view.ID, render.ReasonBlock, "wrong amount")
		e := o.last(t, c.ticket, approvals.EventCancelled)
		require.Equal(t, []string{name, "wrong amount"}, []string{e.Actor.Name, e.Data.Reason})

		require.Nil(t, o.mustClick(t, user, c, render.ActionStop).OpenedView)
		require.Contains(t, o.ephemerals(user), "This request has already ended, and nothing was sent. Its card says why.")
	}
}

func TestStopThatComesTooLateSaysSo(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.approvedCard(t)
	view := o.openModal(t, bo, c, render.ActionStop)
	o.beginSending(t, c.ticket)

	require.Nil(t, o.mustClick(t, chen, c, render.ActionStop).OpenedView)
	o.requireEphemeral(t, chen, "too late to stop this call")
	require.Zero(t, o.ticket(t, c.ticket).CancelRequestedAt, "a click without a reason records nothing")

	o.giveReason(t, bo, view.ID, "wrong amount")
	require.Contains(t, o.shownTo(t, bo), "too late to stop this call")
	require.Equal(t, "wrong amount", o.last(t, c.ticket, approvals.EventCancelRequested).Data.Reason)
}

func TestE2EBatchOffersStopAndWarnsOfANewerCall(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	const patch = `{"upstream":"billing","method":"DELETE","path":"/flags","body":"v=`
	ids := o.join(t, patch+`1"}`, patch+`2"}`, patch+`3"}`)
	for _, id := range ids[1:] {
		_, err := o.store.Advance(t.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			d := approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: x.Digest}
			return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo"}, d, o.facts.Policy().Directory(), now)
		})
		require.NoError(t, err)
	}
	o.beginSending(t, ids[2])
	message := o.postBatch(t)

	o.mustSubmitModal(t, bo, o.openModal(t, bo, message, render.ActionStop).ID, render.ReasonBlock, "not this one")
	require.Equal(t, []approvals.State{approvals.Pending, approvals.Cancelled, approvals.Executing}, o.states(t, ids...))

	list := o.openModal(t, bo, message, render.ActionApproveBatch)
	require.Contains(t, list.Text, "A newer call to this path may have been sent")
	require.Empty(t, list.Submit)
}

func TestCallUnderAStandingApprovalIsStoppedFromAList(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("  - name: two-people\n", "  - name: two-people\n    grants: {max_duration: 1h, max_calls: 5, same: [path]}\n")
	const call = `{"upstream":"billing","method":"PUT","path":"/customers/42"}`
	c := o.ask(t, call)
	for _, user := range []string{bo, chen} {
		require.True(t, o.approveFrom(t, user, o.openModal(t, user, c, render.ActionSimilar).ID, nil).Closed)
	}
	use := o.submit(t, call)
	list := o.slash(t, bo, "show "+use)
	dialog := o.openModal(t, bo, card{ticket: use, channel: list.Channel, ts: list.TS}, render.ActionStop)
	o.mustSubmitModal(t, bo, dialog.ID, render.ReasonBlock, "not this one")
	require.Equal(t, "stopped by bo: not this one", o.ticket(t, use).Problem.Detail)
	require.Nil(t, o.ticket(t, c.ticket).Grant.Ended)
}
