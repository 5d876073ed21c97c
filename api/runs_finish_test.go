package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	goclient "countersign/client"
	"countersign/db/dbtest"
	"countersign/policy"
)

const limitedConfiguration = `
callers: [{name: ci, key_sha256: KEY_HASH, upstreams: [api, aws, cluster, git], limits: {submit: 2/h, read: 2/h}}]
people: [{name: bo, email: bo@example.com}]
upstreams:
  - {name: api, base_url: "UPSTREAM", preset: generic, mcp: true, hold: 0s}
  - {name: aws, base_url: "UPSTREAM", preset: aws, key_from: [bearer], max_body: 1KiB}
  - {name: cluster, base_url: "UPSTREAM", preset: kubernetes, hold: 0s}
  - {name: git, base_url: "UPSTREAM", preset: github}
rules:
  - {name: other, match: {path: /other}, stages: &bo [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
  - {name: secrets, match: {upstream: cluster, methods: [GET]}, sensitive: true, stages: *bo}
  - {name: change, match: {}, stages: *bo}
runs:
  - {name: deploy, callers: [ci], covers: [change], stages: *bo}
`

// setupLimited starts a process with limitedConfiguration, after some replacements in it.
func setupLimited(t *testing.T, replacements ...string) *frontWorld {
	t.Helper()
	w := &holdWorld{pool: dbtest.Pool(t), calls: make(map[string]int), handlers: make(map[string]http.HandlerFunc)}
	upstream := httptest.NewServer(http.HandlerFunc(w.serve))
	t.Cleanup(upstream.Close)
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	text := strings.NewReplacer(append(replacements, "KEY_HASH", hash, "UPSTREAM", upstream.URL)...).Replace(limitedConfiguration)
	p := w.startProcess(t, parseConfig(t, text))
	p.key = key
	return p
}

func TestE2ERunIsNotStoppedByTheCallersRateLimits(t *testing.T) {
	t.Parallel()
	p := setupLimited(t)
	id, key := p.startedRun(t, p.key, "deploy") // one submit and one read
	proxied := func(path string) reply { return p.send(t, "POST", path, "x", "Authorization", "Bearer "+key) }
	require.Equal(t, "no_result", proxied("/proxy/api/other").header.Get("Countersign-Error"), "the last submit")

	for n := range 3 {
		require.Equal(t, "done", string(proxied(fmt.Sprint("/proxy/aws/bucket/", n)).raw))
		require.NotNil(t, p.keyed(t, key, "/v1/tickets", `{"upstream":"api","method":"POST","path":"/x"}`).field(t, "in_run"))
		text, _ := callTool(t, p, key, "api_request", fmt.Sprintf(`{"method":"POST","path":"/tool/%d"}`, n))
		require.Contains(t, text, "done")
		require.Equal(t, http.StatusOK, p.keyed(t, key, "/v1/runs/"+id+"/heartbeat", "").status)
	}

	// Every call that would open a card is still limited.
	require.Contains(t, string(proxied("/proxy/api/other").raw), "limits.submit")
	text, _ := callTool(t, p, key, "api_request", `{"method":"POST","path":"/other"}`)
	require.Contains(t, text, "limits.submit")
	for _, submit := range []struct{ key, body string }{
		{p.key, `{"upstream":"api","method":"POST","path":"/x"}`},
		{key, `{"upstream":"api","method":"POST","path":"/other"}`},
		{key, `{"upstream":"api","method":"POST","path":"/x","on_behalf_of":"bo"}`},
	} {
		r := p.keyed(t, submit.key, "/v1/tickets", submit.body)
		requireProblem(t, r, http.StatusTooManyRequests, "quota_exceeded")
		require.Contains(t, r.field(t, "detail"), "limits.submit")
	}

	require.Equal(t, "succeeded", p.keyed(t, key, "/v1/runs/"+id+"/finish", `{"exit_status":0}`).field(t, "state"))
	for _, upstream := range []string{"api", "aws", "cluster", "git"} {
		r := proxied("/proxy/" + upstream + "/late")
		require.Equal(t, http.StatusUnauthorized, r.status)
		require.Contains(t, string(r.raw), "the run has ended (its command exited)")
	}
}

func TestRunThatWasTerminatedBeforeItsTimeLimitFails(t *testing.T) {
	t.Parallel()
	b := setupRuns(t)
	c, err := goclient.New(goclient.Config{BaseURL: b.url, Key: goclient.Secret(b.key)})
	require.NoError(t, err)
	started, err := c.StartRun(t.Context(), newApprovedRun(t, b, "payroll"), nil, nil)
	require.NoError(t, err)
	for range 2 {
		ticket, err := started.FinishAtTimeLimit(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, "time_limit", ticket.Run.Ended)
		require.ErrorContains(t, ticket.Err(), "max_duration")
	}
	b.requireInvariants(t)
}

// A process verifies only the new events of a long run. Its rows are still compared with the whole trail.
func TestE2ELongRunIsStillVerified(t *testing.T) {
	t.Parallel()
	for name, tampering := range map[string]string{
		"count":     `UPDATE tickets SET grant_state = jsonb_set(grant_state, '{used}', '1') WHERE id = '%s'`,
		"new event": `UPDATE audit_events SET signature = sha512('x') WHERE (ticket_id, seq) = (SELECT id, version FROM tickets WHERE id = '%s')`,
		"no events": `DELETE FROM audit_events WHERE ticket_id = '%s'`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupRuns(t)
			b.config = parseConfig(t, b.text(t, "", "")+strings.Replace(runsSection, "max_calls: 3", "max_calls: 100", 1))
			id, key := b.startedRun(t, b.key, "deploy")
			for n := range 32 {
				require.EqualValues(t, n+1, b.keyed(t, key, "/v1/tickets", deletion).field(t, "in_run", "use"))
			}
			_, err := superuser(t, b.pool.Config().ConnString()).Exec(t.Context(), `SET session_replication_role = replica; `+fmt.Sprintf(tampering, id))
			require.NoError(t, err)
			require.Equal(t, "pending", b.keyed(t, key, "/v1/tickets", deletion).field(t, "state"))
		})
	}
}
