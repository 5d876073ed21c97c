package api_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	kept = 30 * 24 * time.Hour // unless configured otherwise
	aDay = 24 * time.Hour
)

func TestTicketPastRetentionIsATombstone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	id := b.submit(t, deletion).id(t)
	ended(t, b, id)
	open := b.submit(t, deletion).id(t)
	theirs := b.do(t, call{method: "POST", path: "/v1/tickets", key: b.other, body: deletion, header: headers("Idempotency-Key", freshKey())}).id(t)
	b.cancel(t, open, "")
	stays := b.submit(t, deletion).id(t)
	ways := map[string]call{
		"ticket":              {method: "GET", path: "/v1/tickets/" + id},
		"conditional":         {method: "GET", path: "/v1/tickets/" + id, header: headers("If-None-Match", "*")},
		"wait":                {method: "GET", path: "/v1/tickets/" + id + "?wait=30s"},
		"result":              {method: "GET", path: "/v1/tickets/" + id + "/result"},
		"raw result":          {method: "GET", path: "/v1/tickets/" + id + "/result?raw=true"},
		"events":              {method: "GET", path: "/v1/tickets/" + id + "/events"},
		"stream":              {method: "GET", path: "/v1/tickets/" + id + "/events", header: headers("Accept", "text/event-stream")},
		"cancel":              {method: "POST", path: "/v1/tickets/" + id + "/cancel"},
		"by an owner":         {method: "GET", path: "/v1/tickets/" + id, key: b.people["olaf"]},
		"by an approver":      {method: "GET", path: "/v1/tickets/" + id, key: b.people["bo"]},
		"result, by an owner": {method: "GET", path: "/v1/tickets/" + id + "/result", key: b.people["olaf"]},
	}
	b.clock.move(kept - time.Hour)
	for _, name := range []string{"ticket", "result", "events", "by an owner"} {
		require.Equal(t, http.StatusOK, b.do(t, ways[name]).status, "%s within its time", name)
	}
	b.clock.move(2 * time.Hour)
	for name, c := range ways {
		r := b.do(t, c)
		require.Equal(t, http.StatusGone, r.status, "%s after its time: %s", name, r.raw)
		requireProblem(t, r, http.StatusGone, "gone")
		require.Equal(t, "succeeded", r.field(t, "state"), "the tombstone says how it ended")
		require.Equal(t, "yes", r.field(t, "took_effect"))
		require.NotContains(t, string(r.raw), "case 991", "and nothing of the call")
	}
	require.Equal(t, http.StatusOK, b.as(t, "dora", "GET", "/v1/tickets/"+id+"/result", "").status, "an operator reads a stored result")
	require.Equal(t, http.StatusOK, b.as(t, "dora", "POST", "/v1/tickets/"+id+"/resolve", `{"outcome":"failed","reason":"it bounced","correct":true}`).status)
	require.Equal(t, "no", b.get(t, "/v1/tickets/"+id).field(t, "took_effect"))
	requireProblem(t, b.get(t, "/v1/tickets/"+theirs), http.StatusNotFound, "not_found")
	requireProblem(t, b.do(t, call{method: "GET", path: "/v1/tickets/" + id, key: b.other}), http.StatusNotFound, "not_found")
	require.Equal(t, http.StatusOK, b.get(t, "/v1/tickets/"+stays).status, "what has not ended is kept, however old")
	listed, _ := b.page(t, "")
	require.Equal(t, []string{stays}, listed, "a list names what can be read")
	for _, who := range []string{"vera", "dora"} {
		for _, path := range []string{"", "/events"} {
			require.Equal(t, http.StatusOK, b.do(t, call{method: "GET", path: "/v1/tickets/" + id + path, key: b.people[who]}).status,
				"%s looks into the past: %s", who, path)
		}
	}
}

func TestHowLongTicketsAreKeptIsConfigured(t *testing.T) {
	t.Parallel()
	b := setup(t)
	id := b.submit(t, deletion).id(t)
	b.cancel(t, id, "")
	longer := *b.config
	longer.Server.KeepTickets = 90 * aDay
	b.clock.move(kept + time.Hour)
	requireProblem(t, b.get(t, "/v1/tickets/"+id), http.StatusGone, "gone")
	b.config = &longer
	require.Equal(t, http.StatusOK, b.get(t, "/v1/tickets/"+id).status)
}
