package slack_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/slackstate"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// home opens a home tab, publishes it as the sender does, and returns what is on it.
func (o *fixture) home(t *testing.T, user string) emulator.View {
	t.Helper()
	view, err := o.handler.Home(t.Context(), slackstate.Home{SlackUser: user, SlackTeam: "T0EMULATOR"})
	require.NoError(t, err, "render the home tab of %s", user)
	require.NoError(t, o.client.PublishHome(t.Context(), user, view), "publish the home tab of %s", user)
	shown, ok := o.emu.PublishedHome(user)
	require.True(t, ok)
	return shown
}

func TestHomeTabListsOwnTickets(t *testing.T) {
	t.Parallel()
	o := setup(t)
	refund, staged := o.ask(t, oneApproval), o.ask(t, twoStages)
	o.mustClick(t, bo, staged, render.ActionAsk)
	o.mustSubmitModal(t, bo, o.emu.OpenViews(bo)[0].ID, render.QuestionBlock, "which customer is that?")

	mine := o.home(t, bo)
	require.Contains(t, mine.Text, "Waiting for you (1)")
	require.Contains(t, mine.Text, "Questions you asked (1)")
	require.Contains(t, mine.Text, "Your question: “which customer is that?”")
	require.NotContains(t, mine.Text, "Your requests")
	require.Contains(t, mine.Text, "Approval needed · Requested by payroll")
	links := fmt.Sprint(mine.Parts)
	for _, c := range []card{refund, staged} {
		require.Contains(t, links, "/p"+strings.ReplaceAll(c.ts, ".", ""), "a link to the card")
	}

	o.mustClick(t, chen, refund, render.ActionApprove)
	require.Contains(t, o.home(t, bo).Text, "Waiting for you (0)")
	owners := o.home(t, ana)
	require.Contains(t, owners.Text, "Waiting for you (1)")
	require.Contains(t, owners.Text, "Your requests (1)")
	require.Contains(t, owners.Text, "Needs your answer: “which customer is that?”")
}

func TestReviewOnTheHomeTabOpensTheWholeRequest(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.submit(t, oneApproval) // its card is not posted yet
	mine := o.home(t, bo)
	seen, err := o.emu.Do(t.Context(), emulator.Action{User: bo, ViewID: mine.ID, Confirm: true, ActionID: render.ActionView})
	require.NoError(t, err)
	require.NotNil(t, seen.OpenedView, "told: %v", o.ephemerals(bo))
	require.Contains(t, seen.OpenedView.Text, "/refunds")
	require.Empty(t, o.ticket(t, c).Decisions)
}

func TestHomeTabInstructsUnknownUser(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.ask(t, oneApproval)
	for user, words := range map[string]string{dev: "add your member id U02DEV", guest: "is a guest"} {
		got := o.home(t, user)
		require.Contains(t, got.Text, words)
		require.NotContains(t, got.Text, "refunds")
		require.NotContains(t, got.Text, "Waiting for you")
		require.Empty(t, got.Buttons)
	}
}

func TestTheHomeTabIsBoundedAndSaysHowManyMoreThereAre(t *testing.T) {
	t.Parallel()
	o := setup(t)
	for range render.MaxHomeWaiting + 7 {
		o.submit(t, oneApproval)
	}
	got := o.home(t, bo)
	require.Contains(t, got.Text, "Waiting for you (27)")
	require.Contains(t, got.Text, "…and 7 more.")
	require.Len(t, got.Buttons, render.MaxHomeWaiting)
}

func TestPermalinksAreCached(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.ask(t, oneApproval)
	require.Contains(t, o.home(t, bo).Text, "Open its card")
	o.emu.AddFault(emulator.Fault{Method: "chat.getPermalink", Kind: emulator.ErrorReply, Times: 100})
	require.Contains(t, o.home(t, bo).Text, "Open its card", "from memory")
	o.ask(t, twoApprovals)
	require.Contains(t, o.home(t, bo).Text, "Waiting for you (2)", "without a link rather than not at all")
}

func TestHomeTabWaitsForUserData(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.emu.AddFault(emulator.Fault{Method: "users.info", Kind: emulator.ErrorReply, Times: 100})
	_, err := o.handler.Home(t.Context(), slackstate.Home{SlackUser: bo, SlackTeam: "T0EMULATOR"})
	require.Error(t, err, "it is retried, not shown to an unchecked user")
	o.emu.ClearFaults()
	require.Contains(t, o.home(t, bo).Text, "Waiting for you (0)")
	require.True(t, o.emu.UpdateUser(bo, func(u *emulator.User) { u.Deleted = true }))
	o.clock.move(time.Hour)
	_, err = o.facts.Fresh(t.Context(), []string{bo}, nil)
	require.NoError(t, err)
	require.Contains(t, o.home(t, ana).Text, "Waiting for you (0)")
	view, err := o.handler.Home(t.Context(), slackstate.Home{SlackUser: bo, SlackTeam: "T0EMULATOR"})
	require.NoError(t, err)
	require.NotContains(t, fmt.Sprint(view), "Waiting for you")
}

func TestHomeTabSaysThatOlderRequestsAreLeftOut(t *testing.T) {
	t.Parallel()
	o := setup(t)
	for range render.MaxHomeRequests {
		o.ask(t, oneApproval)
	}
	require.NotContains(t, o.home(t, ana).Text, "Further requests")
	o.ask(t, oneApproval)
	require.Contains(t, o.home(t, ana).Text, "There are more.")
}
