//go:build live

package webapi_test

import (
	"errors"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/internal/slack/wire"
)

// workspaceClient is a client of a real workspace: SLACK_LIVE_TOKEN is a bot token of the app of
// `countersign slack manifest --history`, SLACK_LIVE_CHANNEL the id of a channel that the bot
// is in. What it posts stays there to be looked at. Run: go test -tags live -run Live -v ./internal/slack/webapi
func workspaceClient(t *testing.T) (*webapi.Client, string) {
	t.Helper()
	token, channel := os.Getenv("SLACK_LIVE_TOKEN"), os.Getenv("SLACK_LIVE_CHANNEL")
	require.NotEmpty(t, token, "set SLACK_LIVE_TOKEN")
	require.NotEmpty(t, channel, "set SLACK_LIVE_CHANNEL")
	client, err := webapi.New(webapi.Config{Token: wire.Secret(token), HTTP: http.DefaultClient})
	require.NoError(t, err)
	return client, channel
}

func TestLiveASecondTryOfAPostIsRecognised(t *testing.T) {
	t.Parallel()
	client, channel := workspaceClient(t)
	opts := webapi.PostOptions{ClientMsgID: uuid.NewString()}
	first, err := client.Post(t.Context(), channel, render.Card(pendingView(t)), opts)
	require.NoError(t, err)
	second, err := client.Post(t.Context(), channel, render.Card(pendingView(t)), opts)
	var said *webapi.Error
	switch {
	case errors.As(err, &said):
		t.Logf("Slack answered %s (%s) to the second try", said.Code, said.Class)
		require.Equal(t, webapi.Ambiguous, said.Class)
	default:
		require.NoError(t, err)
		require.Equal(t, first, second, "the same message")
	}
}

func TestLiveAPostIsFoundByItsMetadata(t *testing.T) {
	t.Parallel()
	client, channel := workspaceClient(t)
	id := uuid.NewString()
	posted, err := client.Post(t.Context(), channel, render.Saying("looked for by its metadata"), webapi.PostOptions{
		Metadata: &webapi.Metadata{EventType: "countersign_post", Payload: map[string]string{"outbox_id": id}},
	})
	require.NoError(t, err)
	since := time.Now().Add(-time.Minute) //nolint:forbidigo // Slack's messages carry real time
	require.Eventually(t, func() bool {
		found, ok, err := client.FindByMetadata(t.Context(), posted.Channel, "", since, "countersign_post", "outbox_id", id)
		return err == nil && ok && found.Ref == posted
	}, time.Minute, time.Second)
}

func TestLiveCardCanBeReplaced(t *testing.T) {
	t.Parallel()
	client, channel := workspaceClient(t)
	posted, err := client.Post(t.Context(), channel, render.Card(pendingView(t)), webapi.PostOptions{})
	require.NoError(t, err)
	require.NoError(t, client.Update(t.Context(), posted, render.Elsewhere()), "no block_mismatch")
}
