package screens

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestE2ERepeatedReadRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "", "  - {name: customers, match: {path: /customers/42}, stages: *approval}\n")
	again := func(method, why string) string {
		request := fields{"upstream": "billing", "method": method, "path": "/customers/42", "justification": why}
		f.awaitTicket(f.approve(f.post(keyOf("bot-office"), "/v1/tickets", request)), `"state":"succeeded"`)
		request["justification"] = why + " again"
		f.post(keyOf("bot-office"), "/v1/tickets", request)
		return f.card(f.team.channel(0), why+" again").Text
	}
	require.NotContains(t, again(http.MethodGet, "look"), "The same call")
	require.Contains(t, again(http.MethodDelete, "erase"), "The same call already took effect")
}
