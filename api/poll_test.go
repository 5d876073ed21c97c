package api_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestRepeatedPollsGiveTheSameResponse(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.slackToo(t)
	submitted := b.submit(t, deletion)
	for range 3 {
		r := b.get(t, "/v1/tickets/"+submitted.id(t))
		require.Equal(t, string(submitted.raw), string(r.raw))
		for _, name := range []string{"ETag", "Retry-After", "Cache-Control", "Content-Type"} {
			require.Equal(t, submitted.header.Get(name), r.header.Get(name), name)
		}
	}
}

func TestAPollSeesAtOnceWhatAnotherProcessHasChanged(t *testing.T) {
	t.Parallel()
	b := setup(t)
	id := b.submit(t, deletion).id(t)
	require.Empty(t, b.get(t, "/v1/tickets/"+id).field(t, "decisions"))
	b.store = dbtest.Store(t, b.pool, &dbtest.Outbox{}) // of which the server hears nothing
	b.approve(t, id, "bo")
	require.Len(t, b.get(t, "/v1/tickets/"+id).field(t, "decisions"), 1)
}

func TestPollShowsEachClientItsOwnView(t *testing.T) {
	t.Parallel()
	b := setup(t)
	path := "/v1/tickets/" + b.submit(t, deletion).id(t)
	for range 2 {
		require.Contains(t, b.as(t, "bo", "GET", path, "").json(t), "call")
		require.NotContains(t, b.get(t, path).json(t), "call")
		requireProblem(t, b.do(t, call{method: "GET", path: path, key: b.other}), http.StatusNotFound, "not_found")
	}
}

func TestPollFollowsAbsences(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.config = parseConfig(t, b.text(t, `
  - name: either
    match: {upstream: billing, methods: [DELETE], path: "/customers/{id}"}
    stages: [{name: either, need: [{from: [bo, eva], approvals: 1}], notify: {channel: "#c"}}]
`, ""))
	path := "/v1/tickets/" + b.submit(t, deletion).id(t)
	require.Equal(t, []any{"bo", "eva"}, b.get(t, path).field(t, "waiting_for"))
	b.config = parseConfig(t, b.text(t, "", `, away: {until: "`+b.clock.now().Add(time.Hour).UTC().Format(time.RFC3339)+`"}`))
	require.Equal(t, []any{"bo"}, b.get(t, path).field(t, "waiting_for"))
	b.clock.move(time.Hour)
	require.Equal(t, []any{"bo", "eva"}, b.get(t, path).field(t, "waiting_for"))
}
