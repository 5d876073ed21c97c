package slack_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/call/briefing"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/jobs/notify"
	"countersign/slack/emulator"
)

// batchFixture is a fixture whose rules have batch: true.
type batchFixture struct {
	*fixture
	planner *notify.Planner
}

func setupBatch(t *testing.T) batchFixture {
	t.Helper()
	return setupBatchIn(t, emulator.Config{})
}

func setupBatchIn(t *testing.T, install emulator.Config) batchFixture {
	t.Helper()
	o := setupIn(t, install)
	o.rewrite("name: one-person", "name: one-person\n    batch: true", "name: two-people", "name: two-people\n    batch: true")
	planner, err := notify.NewPlanner(notify.PlannerConfig{Store: o.store, Policy: o.facts.Policy, Now: o.clock.now, FingerprintKey: fingerprintKey})
	require.NoError(t, err)
	return batchFixture{o, planner}
}

// join submits calls and plans their cards.
func (o batchFixture) join(t *testing.T, calls ...string) (ids []string) {
	t.Helper()
	for _, call := range calls {
		id := o.submit(t, call)
		require.NoError(t, o.planner.Notify(t.Context(), approvals.Notify{TicketID: id, Seq: 1}))
		ids = append(ids, id)
	}
	return ids
}

// unique returns a call with a query that no other has.
func unique(call string) string { return fmt.Sprintf(`{"query":"n=%s",%s`, uuid.NewString(), call[1:]) }

// distinct returns n unique copies of a call.
func distinct(call string, n int) (calls []string) {
	for range n {
		calls = append(calls, unique(call))
	}
	return calls
}

// submitList submits a list, and returns the text that replaces it.
func (o batchFixture) submitList(t *testing.T, user, viewID, block, text string) string {
	t.Helper()
	seen := o.submitModal(t, user, viewID, block, text)
	require.Empty(t, seen.Errors)
	require.Empty(t, seen.Warning)
	return seen.OpenedView.Text
}

// postBatch sends the one queued post.
func (o batchFixture) postBatch(t *testing.T) card {
	t.Helper()
	posts, err := o.store.DuePosts(t.Context(), 10, 10)
	require.NoError(t, err)
	require.Len(t, posts, 1)
	out, err := o.planner.Post(t.Context(), posts[0])
	require.NoError(t, err)
	at, err := o.client.Post(t.Context(), posts[0].Destination, out.Message, webapi.PostOptions{})
	require.NoError(t, err)
	require.NoError(t, o.store.SentPost(t.Context(), posts[0], slackstate.Shown{Channel: at.Channel, TS: at.TS, Version: out.Version}, nil))
	return card{channel: at.Channel, ts: at.TS}
}

func (o batchFixture) states(t *testing.T, ids ...string) (out []approvals.State) {
	t.Helper()
	for _, id := range ids {
		out = append(out, o.ticket(t, id).State)
	}
	return out
}

func TestE2EListDecidesOnlyWhatWasShownAndSelected(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	hidden := fmt.Sprintf(`{"upstream":"billing","method":"POST","path":"/refunds","body":%q}`, strings.Repeat("x", 20_000))
	ids := o.join(t, append(distinct(oneApproval, 3), hidden)...)
	message := o.postBatch(t)

	require.Nil(t, o.mustClick(t, ana, message, render.ActionApproveBatch).OpenedView, "the requester gets no list")
	o.requireEphemeral(t, ana, "None of these calls is waiting for your decision.")

	list := o.openModal(t, bo, message, render.ActionApproveBatch)
	require.Contains(t, list.Text, "too long to show here")
	ids = append(ids, o.join(t, oneApproval)...) // arrives after the list was opened
	seen, err := o.emu.Do(t.Context(), emulator.Action{User: bo, ViewID: list.ID, BlockID: "row:1", ActionID: render.ActionSelect})
	require.NoError(t, err)
	require.Empty(t, seen.Warning)
	require.Contains(t, o.submitList(t, bo, list.ID, render.CommentBlock, "checked"), "counted for 2 selected calls")
	const approved, pending = approvals.Approved, approvals.Pending
	require.Equal(t, []approvals.State{approved, pending, approved, pending, pending}, o.states(t, ids...))

	ticket := o.ticket(t, ids[2])
	require.Equal(t, []string{"bo", "checked", ticket.Digest}, []string{ticket.Decisions[0].Person, ticket.Decisions[0].Comment, ticket.Decisions[0].Digest})
	shown, err := o.store.Rendering(t.Context(), ids[2], ticket.Decisions[0].Rendered)
	require.NoError(t, err)
	require.Contains(t, string(shown), "POST /refunds")
	require.Contains(t, string(shown), "on billing", "the record has what the list says of each call")
	require.NotContains(t, string(shown), "too long to show here", "a ticket's record holds nothing of the others")

	list = o.openModal(t, chen, message, render.ActionApproveBatch)
	seen, err = o.emu.Do(t.Context(), emulator.Action{User: chen, ViewID: list.ID, BlockID: "row:1", ActionID: render.ActionView})
	require.NoError(t, err)
	require.NotNil(t, seen.OpenedView, "the hidden call opens in the full view")
	require.Len(t, o.emu.OpenViews(chen), 2)

	list = o.openModal(t, bo, message, render.ActionDenyBatch)
	o.submitList(t, bo, list.ID, render.ReasonBlock, "not these")
	require.Equal(t, []approvals.State{approvals.Denied, approvals.Denied, approvals.Denied}, o.states(t, ids[1], ids[3], ids[4]))
}

func TestE2EListCountsNoRowThatSlackOmits(t *testing.T) {
	t.Parallel()
	o := setupBatchIn(t, emulator.Config{OmitUntouched: true})
	ids := o.join(t, distinct(oneApproval, 3)...)
	message := o.postBatch(t)
	list := o.openModal(t, chen, message, render.ActionApproveBatch)
	_, err := o.emu.Do(t.Context(), emulator.Action{User: chen, ViewID: list.ID, BlockID: "act", ActionID: render.ActionSelectNone})
	require.NoError(t, err)
	require.Contains(t, o.submitModal(t, chen, list.ID, render.CommentBlock, "").Errors[render.CommentBlock], "select at least one call")

	list = o.openModal(t, bo, message, render.ActionApproveBatch)
	require.Contains(t, o.submitModal(t, bo, list.ID, render.CommentBlock, "").Errors[render.CommentBlock], "counted for 0 calls")
	o.tick(t, bo, list, 1)
	result := o.submitList(t, bo, list.ID, render.CommentBlock, "")
	require.Contains(t, result, "counted for 1 selected call")
	require.Contains(t, result, "Slack did not report 2 rows")
	require.Equal(t, []approvals.State{approvals.Pending, approvals.Approved, approvals.Pending}, o.states(t, ids...))
}

// tick selects the nth checkbox of a list.
func (o batchFixture) tick(t *testing.T, user string, list *emulator.View, n int) {
	t.Helper()
	var boxes []emulator.Element
	for _, part := range list.Parts {
		boxes = append(boxes, slices.DeleteFunc(slices.Clone(part.Elements), func(e emulator.Element) bool { return e.ActionID != render.ActionSelect })...)
	}
	box := boxes[n]
	_, err := o.emu.Do(t.Context(), emulator.Action{User: user, ViewID: list.ID, BlockID: box.BlockID, ActionID: box.ActionID, Value: box.Options[0].Value})
	require.NoError(t, err)
}

func TestListWithAStaleStateIsRefused(t *testing.T) {
	t.Parallel()
	o := setupBatchIn(t, emulator.Config{StaleState: true})
	ids := o.join(t, distinct(oneApproval, 2)...)
	list := o.openModal(t, bo, o.postBatch(t), render.ActionApproveBatch)
	_, err := o.emu.Do(t.Context(), emulator.Action{User: bo, ViewID: list.ID, BlockID: "act", ActionID: render.ActionSelectNone})
	require.NoError(t, err)
	require.Contains(t, o.submitList(t, bo, list.ID, render.CommentBlock, ""), "nothing was counted")
	require.Equal(t, []approvals.State{approvals.Pending, approvals.Pending}, o.states(t, ids...))
}

func TestListKeepsEachQuorum(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	ids := o.join(t, distinct(twoApprovals, 2)...)
	message := o.postBatch(t)
	o.submitList(t, bo, o.openModal(t, bo, message, render.ActionApproveBatch).ID, render.CommentBlock, "")
	require.Equal(t, []approvals.State{approvals.Pending, approvals.Pending}, o.states(t, ids...))

	list := o.openModal(t, chen, message, render.ActionApproveBatch)
	_, err := o.emu.Do(t.Context(), emulator.Action{User: chen, ViewID: list.ID, BlockID: "act", ActionID: render.ActionSelectNone})
	require.NoError(t, err)
	seen, err := o.emu.SubmitView(t.Context(), chen, list.ID, nil)
	require.NoError(t, err)
	require.Contains(t, seen.Errors[render.CommentBlock], "select at least one call")
	_, err = o.emu.CloseView(t.Context(), chen, list.ID)
	require.NoError(t, err)

	o.submitList(t, chen, o.openModal(t, chen, message, render.ActionApproveBatch).ID, render.CommentBlock, "")
	require.Equal(t, []approvals.State{approvals.Approved, approvals.Approved}, o.states(t, ids...))
}

func TestListIsRefusedOnceItsRuleNeedsACode(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	ids := o.join(t, distinct(oneApproval, 2)...)
	list := o.openModal(t, bo, o.postBatch(t), render.ActionApproveBatch)
	o.rewrite("name: one-person", "name: one-person\n    confirm: code")
	o.submitModal(t, bo, list.ID, render.CommentBlock, "")
	require.Contains(t, o.shownTo(t, bo), "counted for 0 of the 2 selected calls")
	require.Equal(t, []approvals.State{approvals.Pending, approvals.Pending}, o.states(t, ids...))
}

func TestE2EListApprovesOneOfEqualCalls(t *testing.T) {
	t.Parallel()
	const call = `{"upstream":"billing","method":"POST","path":"/refunds","body":%q}`
	for _, tickRepeat := range []bool{false, true} {
		o := setupBatch(t)
		ids := o.join(t, fmt.Sprintf(call, `{"a":1}`), fmt.Sprintf(call, `{"a": 1.0}`), fmt.Sprintf(call, `{"a":2}`))
		message := o.postBatch(t)
		list := o.openModal(t, bo, message, render.ActionApproveBatch)
		require.Equal(t, 2, strings.Count(list.Text, briefing.DuplicateWaitsLine))
		want := "counted for 2 selected calls"
		if tickRepeat {
			o.tick(t, bo, list, 1)
			want = "counted for 2 of the 3 selected calls"
		}
		result := o.submitList(t, bo, list.ID, render.CommentBlock, "checked")
		require.Contains(t, result, want)
		require.Equal(t, []approvals.State{approvals.Approved, approvals.Pending, approvals.Approved}, o.states(t, ids...))
		require.Zero(t, o.ticket(t, ids[1]).Refusals)
		if !tickRepeat {
			list = o.openModal(t, bo, message, render.ActionApproveBatch)
		}

		fresh := o.emu.OpenViews(bo)[0]
		require.Contains(t, fresh.Text, briefing.DuplicateSentLine)
		require.Empty(t, fresh.Submit)
		seen, err := o.emu.Do(t.Context(), emulator.Action{User: bo, ViewID: list.ID, ActionID: render.ActionView})
		require.NoError(t, err)
		o.submitModal(t, bo, seen.OpenedView.ID, render.CommentBlock, "twice on purpose")
		require.Equal(t, []approvals.State{approvals.Approved}, o.states(t, ids[1]))
	}
}

func TestListThatIsGivenUpDoesNotSayThatNothingCounted(t *testing.T) {
	t.Parallel()
	o := setupBatch(t)
	o.join(t, distinct(oneApproval, 2)...)
	list := o.openModal(t, bo, o.postBatch(t), render.ActionApproveBatch)
	in := o.storeUnfinished(t, "a", form(fmt.Sprintf(`{"type":"view_submission","team":{"id":"T0EMULATOR"},"user":{"id":%q,"team_id":"T0EMULATOR"},`+
		`"api_app_id":"A0EMULATOR","view":{"id":%q,"type":"modal","callback_id":%q,"private_metadata":%q,"state":{"values":{}}}}`,
		bo, list.ID, render.ActionApproveBatch, list.PrivateMetadata)))
	in.At = o.clock.now().Add(-11 * time.Minute)
	require.NoError(t, o.handler.Finish(t.Context(), in))
	require.Contains(t, o.emu.OpenViews(bo)[0].Text, "Some of its rows may have counted")
}
