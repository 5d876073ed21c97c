package render_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

func TestEachKindOfCardNotifiesItsApprovers(t *testing.T) {
	t.Parallel()
	emu, client := workspace(t)
	v := pendingView(t, nil)
	batch := render.Batch{First: v, Tickets: []approvals.Ticket{v.Ticket, v.Ticket}}
	for i, m := range []render.Message{render.Card(v), render.Plain(v), batch.Message()} {
		_, err := client.Post(t.Context(), channel, m, webapi.PostOptions{})
		require.NoError(t, err)
		require.Len(t, emu.Notifications("U02CHEN"), i+1)
	}
	require.Empty(t, emu.Notifications("U02ANA"), "the requester is not asked")
}
