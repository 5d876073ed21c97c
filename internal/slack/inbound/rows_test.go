package inbound_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

// No source says whether Slack leaves a cleared checkbox out of the state.
func TestARowThatSlackOmitsBesideASelectedOneIsCleared(t *testing.T) {
	t.Parallel()
	handles := []string{"h_" + strings.Repeat("0", 32), "h_" + strings.Repeat("1", 32)}
	row := func(i int) string {
		return fmt.Sprintf(`{"block_id":"row:%d","elements":[{"action_id":%q,"options":[{"value":%q}],"initial_options":[{"value":%[3]q}]}]}`, i, render.ActionSelect, handles[i])
	}
	submitted, err := inbound.ParseInteractionJSON(fmt.Appendf(nil, `{"type":"view_submission","team":{"id":"T0"},"api_app_id":"A0","user":{"id":"U0"},
		"view":{"id":"V0","callback_id":%q,"private_metadata":"{\"h\":\"%s\"}","blocks":[%s,%s],
		"state":{"values":{"row:0":{%q:{"selected_options":[{"value":%[2]q}]}}}}}}`, render.ActionApproveBatch, handles[0], row(0), row(1), render.ActionSelect))
	require.NoError(t, err)
	require.Equal(t, map[string]string{handles[0]: ""}, submitted.Selected())
	require.Equal(t, []string{"row:1"}, submitted.View.Omitted)
}
