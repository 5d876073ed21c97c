package api_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/db/dbtest"
)

func TestStreamAndLongPollEndWithTheirRun(t *testing.T) {
	t.Parallel()
	b := setup(t, func(c *api.Config) { c.Heartbeat = time.Hour })
	b.config = parseConfig(t, b.text(t, "", "")+runsSection)
	id, key := b.startedRun(t, b.key, "deploy")
	stream, polled := b.follow(t, "/v1/events", key), make(chan reply, 1)
	go func() { polled <- b.do(t, call{method: "GET", path: "/v1/tickets?state=pending&wait=50s", key: key}) }()
	dbtest.Eventually(t, "both to wait", func() bool { return api.Waiting(b.server) == 2 })

	b.as(t, "chen", "POST", "/v1/runs/"+id+"/stop", `{}`)
	stream.ends(t)
	b.submit(t, deletion)
	requireProblem(t, <-polled, http.StatusUnauthorized, "unauthenticated")
	require.Equal(t, http.StatusOK, stream.res.StatusCode)
}
