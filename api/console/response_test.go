package console_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/tickets"
)

func TestTicketPageStartsWithTheResponseForThoseWhoMayReadIt(t *testing.T) {
	t.Parallel()
	h := setup(t)
	path := "/console/t/" + h.withResponse(t, `{"id":"re_81<b>"}`)
	for person, reads := range map[string]bool{"ana": true, "olga": true, "vera": false, "bo": false} {
		got := h.as(t, person).get(path)
		require.Regexp(t, `Response billing responded with 200 .* Request POST .* What happened`, plain(got), person)
		require.Equal(t, reads, strings.Contains(got.body, "re_81&lt;b&gt;"), person)
		require.Equal(t, reads, strings.Contains(got.body, path+"/result"), person)
		require.Equal(t, person == "olga" || person == "vera", strings.Contains(got.body, "<dt>Digest"), person)
	}
	long := h.as(t, "ana").get("/console/t/" + h.withResponse(t, `"`+strings.Repeat("re_81", 10_000)+`"`)).body
	require.NotContains(t, long, "re_81")
	require.Contains(t, long, "View or download the response")
}

func TestSensitiveResponseNeedsAClick(t *testing.T) {
	t.Parallel()
	h := setup(t)
	h.reload(t, strings.Replace(configuration, "  - name: change\n", "  - name: change\n    sensitive: true\n", 1))
	id := h.withResponse(t, `{"id":"re_81"}`)
	ana := h.as(t, "ana")
	require.NotContains(t, ana.get("/console/t/"+id).body, "re_81")
	require.Empty(t, h.serviceEvents(t, tickets.TicketStream(id)))
	require.Contains(t, ana.get("/console/t/"+id+"/result").body, "re_81")
	require.Len(t, h.serviceEvents(t, tickets.TicketStream(id)), 1)
}
