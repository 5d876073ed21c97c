package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// followFullCheck does as bo what a full check asks for, until the check ends.
func followFullCheck(t *testing.T, slack *emulator.Server, r *running) {
	t.Helper()
	asks := func(text string) (asked bool) {
		dbtest.Eventually(t, "the check asks: "+text, func() bool {
			asked = strings.Contains(r.stderr.String(), text)
			return asked || strings.Contains(r.stdout.String(), "fail  ")
		})
		return asked
	}
	passCheck(t, slack, "row:1")
	if !asks("Fill in the form") {
		return
	}
	seen, err := slack.SubmitView(t.Context(), "U02BO", slack.OpenViews("U02BO")[0].ID, map[string]map[string]string{
		"field:typed": {render.InputAction: "private words"}, "field:chosen": {render.InputAction: "Two"}, "field:day": {render.InputAction: "2027-01-31"},
	})
	require.NoError(t, err)
	require.Empty(t, seen.Warning)
	require.Contains(t, slack.OpenViews("U02BO")[0].Text, "Home tab")
	if !asks("open the app's Home tab") {
		return
	}
	_, err = slack.OpenHome(t.Context(), "U02BO")
	require.NoError(t, err)
	if !asks("type /approvals") {
		return
	}
	_, err = slack.Slash(t.Context(), "U02BO", "C01BILLING", "/approvals", "")
	require.NoError(t, err)
}

func TestE2EFullSlackCheckProvesEachWay(t *testing.T) {
	t.Parallel()
	for name, socket := range map[string]bool{"http": false, "socket": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := serveForCheck(t, emulator.Config{SocketMode: socket})
			r := c.launch(t, "slack", "check", "--full")
			followFullCheck(t, c.slack, r)
			require.Zero(t, r.end(t, commandLimit), r.stdout)
			for _, step := range []string{"dialog", "large ack", "form", "response_url", "home", "command", "message"} {
				require.Regexp(t, `(?m)^ok +`+step+` `, r.stdout.String())
			}
			require.NotContains(t, r.stdout.String(), "would be refused")
			require.Contains(t, c.slack.Ephemerals("U02BO")[0].Text, "only you see")
			_, published := c.slack.PublishedHome("U02BO")
			require.True(t, published)
		})
	}
}

func TestE2EFullSlackCheckNamesWhatIsBroken(t *testing.T) {
	t.Parallel()
	noHomeEvent := slices.DeleteFunc(emulator.DefaultEvents(), func(name string) bool { return name == "app_home_opened" })
	for name, test := range map[string]struct {
		config       emulator.Config
		breaks       func(*emulator.Server)
		step, advice string
	}{
		"a dropped acknowledgement": {config: emulator.Config{Limits: emulator.Limits{AckBytes: 19_000}}, step: "large ack", advice: "Slack dropped an acknowledgement"},
		"no Home event":             {config: emulator.Config{Events: noHomeEvent}, step: "home", advice: "subscribe to the bot event app_home_opened"},
		"no Home tab":               {config: emulator.Config{NoHome: true}, step: "home", advice: "turn on the Home Tab"},
		"another app's command":     {breaks: func(s *emulator.Server) { s.InstallOtherApp("/approvals") }, step: "command", advice: "installed last"},
		"a blocked response_url": {
			breaks: func(s *emulator.Server) {
				s.AddFault(emulator.Fault{Method: "response_url", Kind: emulator.Drop, Times: 5})
			},
			step: "response_url", advice: "hooks.slack.com",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test.config.SocketMode = true
			c := serveForCheck(t, test.config)
			if test.breaks != nil {
				test.breaks(c.slack)
			}
			dbtest.Eventually(t, "the service has connected", func() bool { return c.slack.Sockets() == 2 })
			r := c.launch(t, "slack", "check", "--full", "--timeout", "15s")
			followFullCheck(t, c.slack, r)
			require.Equal(t, exitFailed, r.end(t, commandLimit), r.stdout)
			require.Regexp(t, `(?m)^fail +`+test.step+` .*`+test.advice, r.stdout.String())
		})
	}
}

func TestE2EFullSlackCheckRefusesAProcessWithoutSlack(t *testing.T) {
	t.Parallel()
	c := serveForCheck(t, emulator.Config{})
	_, err := dbtest.PoolOf(t, c.database).Exec(t.Context(), `INSERT INTO processes (id, host, pid, version, works, config, seen_at)
		VALUES ($1, 'web-2', 7, '0.8.0', false, 'x', now() + interval '1 hour')`, execution.NewProcessID())
	require.NoError(t, err)
	r := c.launch(t, "slack", "check", "--full")
	require.Equal(t, exitFailed, r.end(t, commandLimit), r.stdout)
	require.Contains(t, r.stdout.String(), "process 7 on web-2 (version 0.8.0) runs without Slack")
	require.Empty(t, c.slack.Messages("C01BILLING"))

	r = c.launch(t, "slack", "check")
	passCheck(t, c.slack, "row:1")
	require.Zero(t, r.end(t, commandLimit), r.stdout)
}

func TestE2ESlackCheckWarnsIfTheClickerWouldBeRefused(t *testing.T) {
	t.Parallel()
	for want, test := range map[string]struct {
		edits []string
		guest bool
	}{
		"U02BO is not listed under people": {edits: []string{"slack: U02BO", "slack: U02OTHER"}},
		"guest":                            {guest: true},
		"You own each caller":              {edits: []string{"owners: [ana]", "owners: [bo]"}},
		"No rule asks you":                 {edits: []string{"members: [bo, ", "members: ["}},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			c := serveForCheck(t, emulator.Config{}, test.edits...)
			c.slack.UpdateUser("U02BO", func(u *emulator.User) { u.IsRestricted = test.guest })
			require.NoError(t, c.slack.WaitEvents(t.Context()))
			r := c.launch(t, "slack", "check")
			passCheck(t, c.slack, "row:1")
			require.Zero(t, r.end(t, commandLimit), r.stdout)
			require.Regexp(t, `(?m)^warn +dialog .*U02BO would be refused.*`+want, r.stdout.String())
		})
	}
}
