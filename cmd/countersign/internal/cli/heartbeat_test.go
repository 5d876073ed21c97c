package cli

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/slackstate"
	"countersign/slack/emulator"
)

// Other processes show both in the console, so the heartbeat must store them.
func TestE2EHeartbeatStoresTheSocketAndTheUseOfKeys(t *testing.T) {
	t.Parallel()
	workspace := emulator.New(emulator.Config{BotToken: "xoxb-test", AppToken: "xapp-test", Workspace: emulator.Demo(), SocketMode: true})
	_, err := workspace.Start(context.WithoutCancel(t.Context()), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(workspace.Close)
	h := serveWithSlack(t, workspace, "signing_secrets: [env:SLACK_SIGNING_SECRET]", "mode: socket\n  app_token: file:"+write(t, "app-token", "xapp-test"))
	h.refund(t, nil)
	pool := dbtest.PoolOf(t, h.database)
	require.Eventually(t, func() bool {
		var keys int
		slack, err := slackstate.ReadConnection(t.Context(), pool)
		return err == nil && slack.SocketOpen && slack.Sending && pool.QueryRow(t.Context(), `SELECT count(*) FROM key_uses`).Scan(&keys) == nil && keys == 1
	}, commandLimit, 200*time.Millisecond)
}
