package screens

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
)

// This is the one quick test of the whole service. The histories try the other ways, in make test-long.
func TestTicketGoesFromItsSubmitThroughSlackToItsCallback(t *testing.T) {
	t.Parallel()
	events := make(chan client.CallbackEvent, 10)
	verify, err := client.VerifyCallback(client.CallbackConfig{Secrets: []client.Secret{client.Secret(secrets["CALLBACK_SECRET"])}})
	require.NoError(t, err)
	receiver := httptest.NewServer(verify(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		event, _ := client.EventFrom(r.Context())
		events <- event
	})))
	t.Cleanup(receiver.Close)
	f := newFormWorld(t, "callers:\n", "egress: {callbacks: {allow_loopback: true, allow_http: true}}\ncallers:\n",
		"owners: [eve]", `owners: [eve], callbacks: {origins: ["`+receiver.URL+`"], secret: env:CALLBACK_SECRET}`)

	id := f.post(keyOf("bot-owned"), "/v1/tickets", refundOf(700, "callback", fields{"url": receiver.URL}))["id"].(string)
	channel := f.team.channel(0)
	f.eventually(func(c *assert.CollectT) { require.NotEmpty(c, f.w.slack.Messages(channel), "the card") })
	require.Empty(t, f.bodies.String(), "nothing is sent before the approval")
	_, err = f.w.slack.Click(t.Context(), slackID("bo00"), channel, f.w.slack.Messages(channel)[0].TS, "cs.approve", true)
	require.NoError(t, err)

	dbtest.Eventually(t, "the signed callback", func() bool { return len(events) > 0 })
	got := <-events
	require.Equal(t, []any{"ticket.succeeded", id, []string{"bo00"}}, []any{got.Type, got.Data.TicketID, got.Data.Approvers})
	require.Equal(t, http.StatusOK, got.Data.Result.Status)
	require.Equal(t, `{"amount":700,"charge":"ch_1"}`+"\n", f.bodies.String())
	f.awaitMessage(channel, "Succeeded", 1)
}
