package cli

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/db/dbtest"
	"countersign/internal/slack/webapi"
	"countersign/jobs/directory"
	"countersign/slack/emulator"
)

// useSlack replaces the clinic's workspace, and connects to it in Socket Mode.
func (c *clinic) useSlack(t *testing.T, config emulator.Config) {
	t.Helper()
	config.BotToken, config.SocketMode, config.Scopes = "xoxb-test", true, append(emulator.DefaultScopes(), "users:read.email")
	c.emu = emulator.New(config)
	workspace := httptest.NewServer(c.emu)
	t.Cleanup(workspace.Close)
	t.Cleanup(c.emu.Close)
	c.url, c.env["SLACK_APP_TOKEN"] = workspace.URL, "xapp-emulator"
	c.replace(t, "  signing_secrets: [env:SLACK_SIGNING_SECRET]\n", "  mode: socket\n  app_token: env:SLACK_APP_TOKEN\n")
}

func TestE2EDoctorChecksTheRotatedToken(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	c.useSlack(t, emulator.Config{Workspace: emulator.Demo(), RefreshToken: "xoxe-1-first"})
	c.replace(t, "  app_id:", "  client_id: emulator-client\n  client_secret: env:CLIENT_SECRET\n  refresh_token: env:REFRESH_TOKEN\n  app_id:")
	c.env["CLIENT_SECRET"], c.env["REFRESH_TOKEN"], c.env["DATABASE_URL"] = "emulator-client-secret", "xoxe-1-first", dbtest.Database(t)
	examine := func(code int, level doctor.Level, words ...string) {
		t.Helper()
		findings, r := c.examine(t, "--only", "slack")
		requireFound(t, findings, level, words...)
		require.Equal(t, code, r.code, "%+v", findings)
	}
	examine(0, doctor.LevelWarn, "slack.refresh_token has not been used yet")

	pool := dbtest.PoolOf(t, c.env["DATABASE_URL"])
	tokens, err := webapi.NewTokens(webapi.TokensConfig{
		Store: directory.TokenStore(dbtest.Store(t, pool, &dbtest.Outbox{})), APIURL: c.url + "/api/", HTTP: http.DefaultClient, Now: c.emu.Now,
		AppID: "A0EMULATOR", ClientID: "emulator-client", ClientSecret: "emulator-client-secret", RefreshToken: "xoxe-1-first",
	})
	require.NoError(t, err)
	_, err = tokens.Token(t.Context(), "") // as the service does when it starts
	require.NoError(t, err)
	c.env["SLACK_BOT_TOKEN"] = "xoxb-no-longer-valid"
	examine(0, doctor.LevelOK, "3 people found")

	c.env["CLIENT_SECRET"] = "a-regenerated-secret"
	examine(exitFailed, doctor.LevelFail, "encrypted with another client secret", "needs a new refresh token")

	c.env["CLIENT_SECRET"] = "emulator-client-secret"
	_, err = pool.Exec(t.Context(), `UPDATE slack_tokens SET expires_at = now()`)
	require.NoError(t, err)
	examine(exitFailed, doctor.LevelFail, "the stored bot token has expired")
}

func TestE2EDoctorNamesEachSkippedMember(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		before, after string
		want          []string
	}{
		"Listed": {"S0SECURITY", "S0SECURITY", []string{"U02DEV cannot approve, because it is not listed under people (Dev Patel)"}},
		"Matched": {"  app_id:", "  match_email: true\n  email_domains: [example.com]\n  app_id:", []string{
			"U02MO cannot approve, because Slack has not confirmed its address (Mo Maybe)",
		}},
		"Enrolled": {"S0SECURITY", "S0SECURITY, enroll: true", []string{"U02MO can approve, but Slack has not confirmed its address (Mo Maybe)"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClinic(t)
			c.useSlack(t, emulator.Config{Workspace: emulator.Demo()})
			c.emu.UpdateUserGroup("S0SECURITY", func(g *emulator.UserGroup) { g.Members = append(g.Members, "U02DEV", "U02MO", "U02GUEST", "U0GONE") })
			c.replace(t, test.before, test.after)
			findings, _ := c.examine(t, "--only", "slack")
			for _, words := range append(test.want, "U02GUEST cannot approve, because this Slack account is a guest (Gus Guest)", "U0GONE cannot approve") {
				requireFound(t, findings, doctor.LevelWarn, words)
			}
		})
	}
}

func TestDoctorReadsALargeGroupFromTheUserList(t *testing.T) {
	t.Parallel()
	workspace := emulator.Large(600, 1200)
	for _, u := range workspace.Users[400:550] {
		workspace.UserGroups[0].Members = append(workspace.UserGroups[0].Members, u.ID)
	}
	c := newClinic(t)
	c.useSlack(t, emulator.Config{Workspace: workspace, EnterpriseID: "E0ORG", ShortPages: true})
	c.replace(t, "S0SECURITY", "S0SECURITY, enroll: true")
	c.emu.AddFault(emulator.Fault{Method: "users.info", Kind: emulator.ServerError, Times: 1000})
	c.emu.AddFault(emulator.Fault{Method: "users.list", Kind: emulator.ServerError})
	findings, r := c.examine(t, "--only", "slack")
	require.Equal(t, 0, r.code, "%+v", findings)
	requireFound(t, findings, doctor.LevelOK, "152 accounts in Slack, 152 can approve")
}
