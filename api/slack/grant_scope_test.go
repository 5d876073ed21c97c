package slack_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/slack/emulator"
)

// redraw edits a batch's message, as the sender does after a change. first is the batch's first ticket.
func (o batchFixture) redraw(t *testing.T, message card, first string) string {
	t.Helper()
	cards, _, err := o.store.Messages(t.Context(), []string{first})
	require.NoError(t, err)
	out, err := o.planner.Card(t.Context(), cards[first][0])
	require.NoError(t, err)
	require.NoError(t, render.Lint(out.Message))
	require.NoError(t, o.client.Update(t.Context(), webapi.Ref{Channel: message.channel, TS: message.ts}, out.Message))
	return string(out.Message.JSON())
}

func TestGrantGivenInABatchIsRevokedOnItsMessage(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	o.rewrite("name: one-person", "name: one-person\n    batch: true\n    grants: {max_duration: 1h, max_calls: 5, same: [path]}")
	ids := o.join(t, oneApproval, oneApproval)
	message := o.postBatch(t)
	require.NotContains(t, o.redraw(t, message, ids[0]), render.ActionRevoke)

	_, err := o.store.Advance(t.Context(), tickets.Ref{ID: ids[1]}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		d := approvals.Decision{Person: "bo", Verdict: approvals.Approve, Digest: x.Digest, Grant: &approvals.GrantTerms{Duration: time.Hour, Calls: 5}}
		return x.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "api"}, d, o.facts.Policy().Directory(), now)
	})
	require.NoError(t, err)
	require.Contains(t, o.redraw(t, message, ids[0]), "0 of 5 similar calls used")
	o.mustClick(t, chen, message, render.ActionRevoke)
	require.Equal(t, "revoked by chen", o.ticket(t, ids[1]).Grant.Ended.String())
	require.NotContains(t, o.redraw(t, message, ids[0]), render.ActionRevoke)
}

func TestRowWhoseSummaryFailedStartsUnticked(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	o.rewrite("name: one-person", "name: one-person\n    batch: true\n    summary: {title: \"Refund {{ money(body.amount, 'EUR') }}\"}")
	var ids []string
	for _, body := range []string{`{"amount":500}`, `{"amount":"0900000"}`} {
		config, id := o.facts.Policy(), approvals.TicketID(uuid.Must(uuid.NewV7()))
		caller, _ := config.Caller("payroll")
		s := approvals.Submission{ID: id, Caller: "payroll", Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds", Body: []byte(body)}}
		plan := config.Plan(caller, "", s.Call, o.clock.now())
		s.Summary = config.Summarize(plan, s, o.clock.now())
		_, err := o.store.Submit(t.Context(), tickets.SubmitRequest{
			Submission: s, Plan: plan, Directory: config.Directory(), Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
		})
		require.NoError(t, err)
		require.NoError(t, o.planner.Notify(t.Context(), approvals.Notify{TicketID: id, Seq: 1}))
		ids = append(ids, id)
	}
	message := o.postBatch(t)
	o.submitList(t, bo, o.openModal(t, bo, message, render.ActionApproveBatch).ID, render.CommentBlock, "")
	require.Equal(t, []approvals.State{approvals.Approved, approvals.Pending}, o.states(t, ids...))

	list := o.openModal(t, bo, message, render.ActionApproveBatch)
	row := list.Parts[slices.IndexFunc(list.Parts, func(p emulator.Part) bool { return p.BlockID == "row:0" })]
	_, err := o.emu.Do(t.Context(), emulator.Action{
		User: bo, ViewID: list.ID, BlockID: row.BlockID, ActionID: render.ActionSelect, Value: row.Elements[0].Options[0].Value,
	})
	require.NoError(t, err)
	o.submitList(t, bo, list.ID, render.CommentBlock, "")
	require.Equal(t, approvals.Approved, o.ticket(t, ids[1]).State, "the approver can still tick it")
}

func TestPreviewStaysInTheFullView(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	o.rewrite("name: one-person", "name: one-person\n    preview: {path: /account, full_view_only: true}\n    summary: {title: \"Refund {{ preview.name }}\"}")
	id := o.submit(t, oneApproval)
	ticket, err := o.store.Advance(t.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.RecordPreview(approvals.Actor{Kind: approvals.ActorTimer, Name: "timer", Via: "job"}, o.facts.Policy().ReadPreview(x, []byte(`{"name":"canary"}`)), now)
	})
	require.NoError(t, err)
	require.NoError(t, o.planner.Notify(t.Context(), approvals.Notify{TicketID: id, Seq: ticket.Version}))
	message := o.postBatch(t)
	shown := o.redraw(t, message, id)
	require.NotContains(t, shown, "canary")
	require.Contains(t, shown, "The preview is in the full view")

	require.NotContains(t, o.openModal(t, ana, message, render.ActionView).Text, "canary", "the requester")
	view := o.openModal(t, bo, message, render.ActionApprove)
	require.Contains(t, view.Text, "canary")
	require.True(t, o.approveFrom(t, bo, view.ID, nil).Closed)
	require.Equal(t, approvals.Approved, o.ticket(t, id).State)
	require.NotContains(t, o.redraw(t, message, id), "canary", "the closed card")
}
