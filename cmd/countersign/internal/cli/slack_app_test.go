package cli

import (
	"context"
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/service"
	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/slack/emulator"
)

func TestInitPrintsTheLinkThatCreatesTheApp(t *testing.T) {
	t.Parallel()
	r := command(t, nil, "init", "--dir", t.TempDir(), "--upstream", "shop=http://127.0.0.1:9", "--channel", "approvals")
	output := r.stdout.String() + r.stderr.String()
	link := regexp.MustCompile(`https://api\.slack\.com/apps\?new_app=1&manifest_json=(\S+)`).FindStringSubmatch(output)
	require.NotNil(t, link, output)
	text, err := url.PathUnescape(link[1])
	require.NoError(t, err)
	require.True(t, json.Valid([]byte(text)), text)
	require.Contains(t, text, `"command":"/approvals"`)
	require.NotContains(t, link[1], "+")
}

func TestE2ESecondInstallationOnOneSlackAppIsNoticed(t *testing.T) {
	t.Parallel()
	workspace := emulator.New(emulator.Config{BotToken: "xoxb-test", AppToken: "xapp-test", Workspace: emulator.Demo(), SocketMode: true})
	_, err := workspace.Start(context.WithoutCancel(t.Context()), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(workspace.Close)
	socketMode := []string{"signing_secrets: [env:SLACK_SIGNING_SECRET]", "mode: socket\n  app_token: file:" + write(t, "app-token", "xapp-test")}

	first := serveWithSlack(t, workspace, socketMode...)
	replica := serve(t, first.database, first.path)
	pool := dbtest.PoolOf(t, first.database)
	require.Eventually(t, func() bool { // the next heartbeat, by which time both have connected
		slack, err := slackstate.ReadConnection(t.Context(), pool)
		return err == nil && slack.SocketOpen
	}, commandLimit, 100*time.Millisecond)
	require.NotContains(t, first.stderr.String()+replica.stderr.String(), service.SharedAppEffect, "a replica is the same installation")
	require.NotContains(t, first.doctorSays(t, first.database), service.SharedAppEffect)

	second := serveWithSlack(t, workspace, socketMode...)
	second.logged(t, service.SharedAppEffect+"; "+service.SharedAppAdvice)
	require.Eventually(t, func() bool {
		return strings.Contains(second.doctorSays(t, second.database), service.SharedAppEffect)
	}, commandLimit, 100*time.Millisecond)
}
