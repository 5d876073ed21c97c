package slack_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

func TestE2EUnacceptableAccountsAreRefused(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*emulator.User)
		words  string
	}{
		"deactivated":             {func(u *emulator.User) { u.Deleted = true }, "is deactivated"},
		"guest":                   {func(u *emulator.User) { u.IsRestricted = true }, "is a guest"},
		"guest of one channel":    {func(u *emulator.User) { u.IsRestricted, u.IsUltraRestricted = true, true }, "is a guest"},
		"bot":                     {func(u *emulator.User) { u.IsBot = true }, "is a bot"},
		"stranger":                {func(u *emulator.User) { u.IsStranger = true }, "of another organisation"},
		"invited":                 {func(u *emulator.User) { u.IsInvited = true }, "has not joined yet"},
		"of another workspace":    {func(u *emulator.User) { u.TeamID = "T0PARTNER" }, "none of the workspaces that are configured"},
		"of another organisation": {func(u *emulator.User) { u.TeamID, u.IsStranger = "T0PARTNER", true }, "of another organisation"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := setup(t)
			c := o.ask(t, oneApproval)
			o.emu.UpdateUser(bo, test.change)
			for i, action := range []string{render.ActionApprove, render.ActionDeny, render.ActionAsk, render.ActionView} {
				o.sendAs(t, bo, c, action)
				require.Len(t, o.ephemerals(ana), i+1, action)
				require.Contains(t, o.ephemerals(ana)[i], "Your click was not counted, because this Slack account ")
				require.Contains(t, o.ephemerals(ana)[i], test.words)
			}
			require.Empty(t, o.emu.OpenViews(ana))
			o.trail(t, c.ticket, approvals.EventRefused, approvals.EventRefused, approvals.EventRefused, approvals.EventRefused)
			e := o.last(t, c.ticket, approvals.EventRefused)
			require.Equal(t, []any{approvals.ActorStranger, bo, approvals.CodeNotApprover}, []any{e.Actor.Kind, e.Actor.Name, e.Data.Refusal.Code})
			o.mustClick(t, chen, c, render.ActionApprove)
			require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State, "the others still count")
		})
	}
}

// sendAs clicks as an account that Slack itself may no longer let in. Replies go to ana.
func (o *fixture) sendAs(t *testing.T, user string, c card, action string) {
	t.Helper()
	require.Equal(t, http.StatusOK, o.send(t, o.payload(t, ana, c, action, set(user, "user", "id"))).Status)
}

// halfAMinuteLater expires the cached Slack data.
func (o *fixture) halfAMinuteLater(t *testing.T) {
	t.Helper()
	o.clock.move(31 * time.Second)
	for _, table := range []string{"slack_users", "slack_groups"} {
		o.execAsSuperuser(t, `UPDATE `+table+` SET read_at = read_at - interval '31 seconds'`)
	}
}

func TestUserDataExpiresAfter30Seconds(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, twoApprovals)
	o.openModal(t, bo, c, render.ActionView)
	o.emu.UpdateUser(bo, func(u *emulator.User) { u.Deleted = true })
	o.halfAMinuteLater(t)
	o.sendAs(t, bo, c, render.ActionApprove)
	o.requireEphemeral(t, ana, "is deactivated")
	o.trail(t, c.ticket, approvals.EventViewed, approvals.EventRefused)
}

func TestARequesterDoesNotApproveThroughASecondAccount(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("{name: ana, slack: U02ANA}", "{name: ana, slack: [U02ANA, U02DEV]}")
	c := o.ask(t, oneApproval)
	for _, action := range []string{render.ActionApprove, render.ActionDeny} {
		require.Nil(t, o.mustClick(t, dev, c, action).OpenedView)
	}
	require.Contains(t, o.ephemerals(dev)[0], "You count as the requester")
	o.trail(t, c.ticket, approvals.EventRefused, approvals.EventRefused)
	require.Equal(t, approvals.CodeSelfApproval, o.last(t, c.ticket, approvals.EventRefused).Data.Refusal.Code)
}

func TestOnePersonWithTwoAccountsCountsOnce(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("{name: bo, slack: U02BO}", "{name: bo, slack: [U02BO, U02DEV]}", "from: [bo], approvals", "from: [bo], approvals")
	c := o.ask(t, twoApprovals)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.mustClick(t, dev, c, render.ActionApprove)
	o.requireEphemeral(t, dev, "You have already decided")
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventRefused)
}

// withGroup makes the rule of twoApprovals ask two members of a Slack user group.
func (o *fixture) withGroup(t *testing.T) {
	t.Helper()
	o.emu.UpdateUserGroup("S0ONCALL", func(g *emulator.UserGroup) { g.Members = []string{bo, chen} })
	o.rewrite("groups:\n", "groups:\n  - {name: oncall, slack_usergroup: S0ONCALL}\n",
		"{name: both, need: [{from: [security], approvals: 2}]", "{name: both, need: [{from: [oncall], approvals: 2}]",
		"{name: U02DEV, email: dev@example.com}", "{name: devin, slack: U02DEV}", "erin, U02DEV]", "erin]")
	_, err := o.facts.Fresh(t.Context(), []string{bo, chen, dev}, []string{"S0ONCALL"})
	require.NoError(t, err, "learn who is in the group")
}

func TestFormerGroupMemberCannotDecide(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.withGroup(t)
	c := o.ask(t, twoApprovals)
	o.mustClick(t, dev, c, render.ActionApprove)
	o.requireEphemeral(t, dev, "You are not an approver")
	o.emu.UpdateUserGroup("S0ONCALL", func(g *emulator.UserGroup) { g.Members = []string{chen, dev} })
	o.halfAMinuteLater(t)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.requireEphemeral(t, bo, "You are not an approver")
	o.mustClick(t, dev, c, render.ActionApprove) // now a member
	o.trail(t, c.ticket, approvals.EventRefused, approvals.EventRefused, approvals.EventDecided)
}

// The quorum uses the group's current members, not those at the time of each vote.
func TestQuorumIgnoresFormerGroupMember(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.withGroup(t)
	c := o.ask(t, twoApprovals)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.emu.UpdateUserGroup("S0ONCALL", func(g *emulator.UserGroup) { g.Members = []string{chen, dev} })
	o.halfAMinuteLater(t)
	o.mustClick(t, chen, c, render.ActionApprove)
	require.Equal(t, approvals.Pending, o.ticket(t, c.ticket).State, "one of two that count")
	o.mustClick(t, dev, c, render.ActionApprove)
	require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)
}

func TestQuorumIgnoresDeactivatedUser(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("members: [ana, bo, chen, erin, U02DEV]", "members: [ana, bo, chen, devin]", "{name: U02DEV, email: dev@example.com}", "{name: devin, slack: U02DEV}")
	c := o.ask(t, twoApprovals)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.emu.UpdateUser(bo, func(u *emulator.User) { u.Deleted = true })
	o.halfAMinuteLater(t)
	o.mustClick(t, chen, c, render.ActionApprove)
	require.Equal(t, approvals.Pending, o.ticket(t, c.ticket).State, "one of two that count")
	o.mustClick(t, dev, c, render.ActionApprove)
	require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)
}

func TestClickIsRefusedIfGroupLookupKeepsFailing(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.withGroup(t)
	c := o.ask(t, twoApprovals)
	o.halfAMinuteLater(t)
	o.emu.AddFault(emulator.Fault{Method: "usergroups.list", Kind: emulator.ErrorReply, Error: "internal_error", Times: 10})
	o.mustClick(t, bo, c, render.ActionApprove)
	o.trail(t, c.ticket)
	due, err := o.store.DueInbound(t.Context(), 0, 1)
	require.NoError(t, err)
	due[0].Attempts = 20
	require.NoError(t, o.handler.Finish(t.Context(), due[0]))
	require.Contains(t, o.ephemerals(bo)[1], "Countersign could not look up your Slack account, so your click was not counted")
	o.trail(t, c.ticket, approvals.EventRefused)
	e := o.last(t, c.ticket, approvals.EventRefused)
	require.Equal(t, []any{approvals.ActorPerson, "bo"}, []any{e.Actor.Kind, e.Actor.Name}, "the click is kept for the audit")
	require.Equal(t, approvals.CodeUnchecked, e.Data.Refusal.Code, "bo is an approver, and the record does not say otherwise")
}

// On Enterprise Grid, a user's home can be any workspace of the organisation.
func TestAnOrganisationIsTrustedOnlyWhereItIsConfigured(t *testing.T) {
	t.Parallel()
	for name, configured := range map[string]bool{"configured": true, "not configured": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := setup(t)
			if configured {
				o.rewrite("app_id: A0EMULATOR", "app_id: A0EMULATOR, enterprise_ids: [E0ORG]")
			}
			o.emu.UpdateUser(bo, func(u *emulator.User) {
				u.EnterpriseUserID, u.EnterpriseID, u.TeamID, u.Teams = "W02BO", "E0ORG", "T0OTHER", []string{"T0OTHER"}
			})
			c := o.ask(t, oneApproval)
			o.send(t, o.payload(t, bo, c, render.ActionApprove, func(p map[string]any) {
				p["team"], p["enterprise"] = map[string]any{"id": "T0OTHER"}, map[string]any{"id": "E0ORG"}
				set("T0OTHER", "user", "team_id")(p)
			}))
			if configured {
				o.trail(t, c.ticket, approvals.EventDecided, approvals.EventApproved)
				return
			}
			o.trail(t, c.ticket)
			o.send(t, o.payload(t, bo, c, render.ActionApprove, set("T0OTHER", "user", "team_id")))
			o.requireRefused(t, c.ticket, approvals.ActorStranger, bo, approvals.CodeNotApprover)
		})
	}
}

func TestUnconfirmedAddressIsExplained(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("app_id: A0EMULATOR", "app_id: A0EMULATOR, match_email: true, email_domains: [example.com]", "{name: bo, slack: U02BO}", "{name: bo, email: bo@example.com}")
	o.emu.UpdateUser(bo, func(u *emulator.User) { u.EmailUnconfirmed = true })
	c := o.ask(t, oneApproval)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.requireEphemeral(t, bo, "Slack has not confirmed your e-mail address")
	o.requireRefused(t, c.ticket, approvals.ActorStranger, bo, approvals.CodeNotApprover)
	require.Contains(t, o.slash(t, bo, "").Text, "as slack: U02BO")
}

// Slack does not say whether the address of a deactivated account was confirmed.
func TestQuorumIgnoresDeactivatedUserWhoWasMatchedByAddress(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("app_id: A0EMULATOR", "app_id: A0EMULATOR, match_email: true, email_domains: [example.com]", "{name: bo, slack: U02BO}", "{name: bo, email: bo@example.com}")
	c := o.ask(t, twoApprovals)
	o.mustClick(t, bo, c, render.ActionApprove)
	o.trail(t, c.ticket, approvals.EventDecided)
	o.emu.UpdateUser(bo, func(u *emulator.User) { u.Deleted = true })
	o.halfAMinuteLater(t)
	o.mustClick(t, chen, c, render.ActionApprove)
	require.Equal(t, approvals.Pending, o.ticket(t, c.ticket).State, "one of two that count")
}
