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
	own := b.keyed(t, key, "/v1/tickets", `{"upstream":"billing","method":"GET","path":"/x"}`).id(t)
	stream, polled := b.follow(t, "/v1/tickets/"+own+"/events", key), make(chan reply, 1)
	go func() { polled <- b.do(t, call{method: "GET", path: "/v1/tickets?state=approved&wait=50s", key: key}) }()
	dbtest.Eventually(t, "both to wait", func() bool { return api.Waiting(b.server) == 2 })

	b.as(t, "chen", "POST", "/v1/runs/"+id+"/stop", `{}`)
	b.sendUnderPolicy(t, own)
	stream.ends(t)
	requireProblem(t, <-polled, http.StatusUnauthorized, "unauthenticated")
	require.Equal(t, http.StatusOK, stream.res.StatusCode)
}

func TestRunKeyReachesOnlyItsOwnTickets(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	const put = `{"upstream":"billing","method":"PUT","path":"/x"}`
	submit := func(key, idempotencyKey string) string {
		return b.do(t, call{method: "POST", path: "/v1/tickets", body: put, key: key, header: headers("Idempotency-Key", idempotencyKey)}).id(t)
	}
	otherRun, otherKey := b.startedRun(t, b.key, "deploy")
	foreign, shared := submit(otherKey, "foreign-key"), submit(b.key, "shared-key")
	run, key := b.startedRun(t, b.key, "deploy")
	get := func(path string) reply { return b.do(t, call{method: "GET", path: path, key: key}) }

	for _, id := range []string{foreign, shared, otherRun} {
		for _, part := range []string{"", "/result", "/events", "/receipt"} {
			requireProblem(t, get("/v1/tickets/"+id+part), http.StatusNotFound, "not_found")
		}
		requireProblem(t, b.keyed(t, key, "/v1/tickets/"+id+"/cancel", `{}`), http.StatusNotFound, "not_found")
	}
	requireProblem(t, b.keyed(t, key, "/v1/tickets", `{"upstream":"billing","method":"PUT","path":"/x","supersedes":"`+foreign+`"}`),
		http.StatusUnprocessableEntity, "validation_failed")
	requireProblem(t, b.keyed(t, key, "/v1/runs/"+otherRun+"/stop", `{}`), http.StatusNotFound, "not_found")
	requireProblem(t, get("/v1/events"), http.StatusForbidden, "scope_missing")

	require.Equal(t, shared, submit(key, "shared-key"), "a key matches across the caller")
	read := b.keyed(t, key, "/v1/tickets", `{"upstream":"billing","method":"GET","path":"/x"}`).id(t)
	b.sendUnderPolicy(t, read)
	_, err := b.store.TakeRunsWithNewCounts(t.Context())
	require.NoError(t, err)
	listed := string(get("/v1/tickets").raw) + string(get("/v1/runs").raw)
	for _, id := range []string{run, shared, read} {
		require.Equal(t, http.StatusOK, get("/v1/tickets/"+id).status)
		require.Contains(t, listed, id)
	}
	require.NotContains(t, listed, foreign)
	require.NotContains(t, listed, otherRun)
	require.Equal(t, "cancelled", b.keyed(t, key, "/v1/tickets/"+shared+"/cancel", `{}`).field(t, "state"))
}

func TestEmptyOnBehalfOfIsRefused(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	for _, value := range []string{`""`, `" "`} {
		for path, fields := range map[string]string{
			"/v1/tickets": `"upstream":"billing","method":"PUT","path":"/x"`, "/v1/runs": `"name":"deploy"`,
		} {
			r := b.keyed(t, b.key, path, `{`+fields+`,"on_behalf_of":`+value+`}`)
			requireProblem(t, r, http.StatusUnprocessableEntity, "validation_failed")
			require.Contains(t, string(r.raw), "is empty")
		}
	}
}

func TestRunHidesTheSecretsOfItsCommand(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	id := b.keyed(t, b.key, "/v1/runs", `{"name":"deploy","command":["deploy","--password","hunter22","--token=hunter33","now"]}`).id(t)
	shown := string(b.as(t, "bo", "GET", "/v1/tickets/"+id, "").raw)
	require.NotContains(t, shown, "hunter")
	require.Contains(t, shown, "Hidden as secrets")
}
