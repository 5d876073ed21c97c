package slack_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// gridInstalls are the two ways to install an app on Enterprise Grid. The configuration has only team_ids.
var gridInstalls = map[string]emulator.Config{
	"Workspace": {EnterpriseID: "E0ORG"},
	"OrgWide":   {EnterpriseID: "E0ORG", OrgInstall: true},
}

// moveHome gives a user another home workspace, which Slack sends as user.team_id.
func (o *fixture) moveHome(user, home string, teams ...string) {
	o.emu.UpdateUser(user, func(u *emulator.User) { u.EnterpriseUserID, u.TeamID, u.Teams = user, home, teams })
}

func TestGridAcceptsMembersOfAConfiguredWorkspace(t *testing.T) {
	t.Parallel()
	for name, install := range gridInstalls {
		for _, home := range []string{"T0EMULATOR", "T0OTHER", "E0ORG"} {
			t.Run(name+"/"+home, func(t *testing.T) {
				t.Parallel()
				o := setupIn(t, install)
				o.moveHome(bo, home, "T0OTHER", "T0EMULATOR")
				c := o.ask(t, twoApprovals)
				seen, err := o.emu.Slash(t.Context(), bo, billingRoom, "/approvals", "link")
				require.NoError(t, err)
				require.Contains(t, seen.Message.Text, "is linked to bo")
				o.mustClick(t, bo, c, render.ActionApprove)
				o.trail(t, c.ticket, approvals.EventDecided)

				denied := o.ask(t, oneApproval)
				o.mustSubmitModal(t, bo, o.openDialog(t, bo, denied), render.ReasonBlock, "not this customer")
				require.Equal(t, approvals.Denied, o.ticket(t, denied.ticket).State)
			})
		}
	}
}

// A dialog's team is the user's workspace. The app's is only in view.app_installed_team_id.
func TestDialogCountsOnlyForTheAppsWorkspace(t *testing.T) {
	t.Parallel()
	o := setupIn(t, gridInstalls["Workspace"])
	o.moveHome(bo, "T0OTHER", "T0OTHER", "T0EMULATOR")
	c := o.ask(t, commented)
	view := o.openModal(t, bo, c, render.ActionApprove)
	o.mustSubmitModal(t, bo, view.ID, render.CommentBlock, "as agreed")
	require.Contains(t, o.newest(t).Body, url.QueryEscape(`"domain":"t0other"`))
	require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)

	elsewhere := strings.Replace(o.newest(t).Body, url.QueryEscape(`installed_team_id":"T0EMULATOR`), url.QueryEscape(`installed_team_id":"T0THIRD`), 1)
	require.Contains(t, o.send(t, elsewhere).Body, "no longer leads to a request")
}

func TestGridRefusesPeopleOutsideTheConfiguredWorkspaces(t *testing.T) {
	t.Parallel()
	for name, install := range gridInstalls {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := setupIn(t, install)
			o.moveHome(bo, "T0OTHER", "T0OTHER")
			c := o.ask(t, oneApproval)
			o.mustClick(t, bo, c, render.ActionApprove)
			o.requireRefused(t, c.ticket, approvals.ActorStranger, bo, approvals.CodeNotApprover)
		})
	}
}

func TestOrgInstallIgnoresAnotherOrganisation(t *testing.T) {
	t.Parallel()
	o := setupIn(t, gridInstalls["OrgWide"])
	c := o.ask(t, oneApproval)
	require.Equal(t, http.StatusOK, o.send(t, o.payload(t, bo, c, render.ActionApprove, set("E0OTHER", "enterprise", "id"))).Status)
	o.trail(t, c.ticket)
}
