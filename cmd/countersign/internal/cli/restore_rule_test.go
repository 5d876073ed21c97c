package cli

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/policy"
)

const standingConfig = `
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
callers: [{name: bot, key_sha256: %s, upstreams: [billing]}]
people: [{name: ana, key_sha256: %s}]
upstreams: [{name: billing, base_url: %q}]
x-stages: &stages [{name: one, need: [{from: [ana], approvals: 1}]}]
rules:
  - {name: refund, match: {upstream: billing, methods: [POST]}, stages: *stages, grants: {max_duration: 1h, max_calls: 50, same: [path]}}
  - {name: write, match: {upstream: billing}, stages: *stages}
runs: [{name: deploy, callers: [bot], covers: [write], max_duration: 30m, max_calls: 9, stages: *stages}]
`

// The log is continued before the service starts, so nothing has had time to end the grant or the run.
func TestE2ERestoreStopsScheduledCallsGrantsAndRuns(t *testing.T) {
	t.Parallel()
	up, calls := recorder(t, http.StatusOK)
	caller, callerHash, err := policy.NewKey()
	require.NoError(t, err)
	ana, anaHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	env, dump := servingEnv(dbtest.Database(t)), filepath.Join(t.TempDir(), "b.dump")
	env["COUNTERSIGN_CONFIG"], env["PATH"] = write(t, "countersign.yaml", fmt.Sprintf(standingConfig, callerHash, anaHash, up)), os.Getenv("PATH")
	var service *running
	var base string
	start := func() {
		service = launch(t, env, "serve", "--listen", "127.0.0.1:0")
		base = "http://" + service.logged(t, "serving")["address"].(string)
	}
	type response struct{ ID, Digest, State, Key string }
	request := func(key, method, path, body string) (r response) {
		req, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
		require.NoError(t, err)
		req.Header = http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}, "Idempotency-Key": {rand.Text()}}
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close() //nolint:errcheck // only read
		require.NoError(t, json.NewDecoder(resp.Body).Decode(&r))
		return r
	}
	await := func(id string, states ...string) {
		dbtest.Eventually(t, fmt.Sprint(id, " becomes one of ", states), func() bool {
			return slices.Contains(states, request(caller, "GET", "/v1/tickets/"+id, "").State)
		})
	}
	approved := func(path, body, more string) string {
		id := request(caller, "POST", path, body).ID
		require.NotEmpty(t, id, body)
		digest := request(ana, "GET", "/v1/tickets/"+id, "").Digest
		require.NotEmpty(t, request(ana, "POST", "/v1/tickets/"+id+"/decisions", fmt.Sprintf(`{"verdict":"approve","digest":%q%s}`, digest, more)).ID)
		return id
	}
	const refund, deletion, run = `{"upstream":"billing","method":"POST","path":"/refunds"}`, `{"upstream":"billing","method":"DELETE","path":"/a"}`, `{"name":"deploy"}`

	start()
	grant := approved("/v1/tickets", refund, `,"grant":{"duration_seconds":3600,"calls":9}`)
	await(grant, "succeeded")
	arrival(t, calls, "the call on which the grant was approved")
	later := time.Now().Add(30 * time.Minute).Format(time.RFC3339) //nolint:forbidigo // the database's is the real clock too
	scheduled := approved("/v1/tickets", `{"upstream":"billing","method":"PUT","path":"/a","not_before":"`+later+`"}`, "")
	unstarted, started := approved("/v1/runs", run, ""), approved("/v1/runs", run, "")
	runKey := request(caller, "POST", "/v1/runs/"+started+"/start", "{}").Key
	require.NotEmpty(t, runKey)
	succeeds(t, env, "backup", "--out", dump)
	stopService(t, service)

	env["DATABASE_URL"] = newPrivateServer(t).url(t, "", "restored")
	listed := succeeds(t, env, "restore", dump)
	for id, kind := range map[string]string{grant: "grant", scheduled: "scheduled", unstarted: "run", started: "run"} {
		require.Regexp(t, id+" +"+kind, listed)
	}
	succeeds(t, env, "audit", "continue", "--reason", "restored")
	start()
	underGrant, inRun := request(caller, "POST", "/v1/tickets", refund), request(runKey, "POST", "/v1/tickets", deletion)
	require.Empty(t, request(caller, "POST", "/v1/runs/"+unstarted+"/start", "{}").Key)
	await(underGrant.ID, "pending", "failed")
	if inRun.ID != "" { // otherwise the run had ended, and its key was refused
		await(inRun.ID, "failed", "denied")
	}
	await(scheduled, "failed")
	dbtest.Eventually(t, "a similar call asks again", func() bool { return request(caller, "POST", "/v1/tickets", refund).State == "pending" })
	stopService(t, service)
	require.Empty(t, calls)
	succeeds(t, env, "doctor", "--deep", "--only", "database")
}
