package api_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/policy"
)

// The caller can send one call at a time, so a run that took a slot would block its own calls.
const runConfiguration = `
callers: [{name: ci, key_sha256: KEY_HASH, upstreams: [api, aws, cluster, git, plain], limits: {executing: 1}}]
people: [{name: bo, email: bo@example.com}]
upstreams:
  - {name: api, base_url: "UPSTREAM", preset: generic, mcp: true}
  - {name: aws, base_url: "UPSTREAM", preset: aws}
  - {name: cluster, base_url: "UPSTREAM", preset: kubernetes}
  - {name: git, base_url: "UPSTREAM", preset: github}
  - {name: plain, base_url: "UPSTREAM"}
rules:
  - {name: change, match: {}, stages: &bo [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
runs:
  - {name: deploy, callers: [ci], covers: [change], stages: *bo}
`

func TestE2ERunKeyWorksOnTheProxyAndMCP(t *testing.T) {
	t.Parallel()
	w := &holdWorld{pool: dbtest.Pool(t), calls: make(map[string]int), handlers: make(map[string]http.HandlerFunc)}
	upstream := httptest.NewServer(http.HandlerFunc(w.serve))
	t.Cleanup(upstream.Close)
	own, hash, err := policy.NewKey()
	require.NoError(t, err)
	config := parseConfig(t, strings.NewReplacer("KEY_HASH", hash, "UPSTREAM", upstream.URL).Replace(runConfiguration))
	a, b := w.startProcess(t, config), w.startProcess(t, config)
	a.key = own
	id, key := a.startedRun(t, own, "deploy")

	for path, authorization := range map[string]string{
		"/proxy/api/earlier":                        "Bearer " + key,
		"/proxy/plain/x":                            "Bearer " + key,
		"/proxy/cluster/api/v1/namespaces":          "Bearer " + key,
		"/proxy/git/acme/site.git/git-receive-pack": "Basic " + base64.StdEncoding.EncodeToString([]byte("git:"+key)),
		"/proxy/aws/bucket/object":                  "AWS4-HMAC-SHA256 Credential=" + key + "/20260101/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=00",
	} {
		r := b.send(t, "POST", path, "amount=5", "Authorization", authorization)
		require.Equal(t, "done", string(r.raw), path)
	}
	text, _ := callTool(t, b, key, "api_request", `{"method":"POST","path":"/tool"}`)
	require.Contains(t, text, "done")
	require.Equal(t, 6, a.stored(t, id).Grant.Used)

	// A script that is run again repeats its own idempotency keys.
	_, again := a.startedRun(t, own, "deploy")
	for _, key := range []string{key, again} {
		r := b.send(t, "POST", "/proxy/api/keyed", "amount=5", "Authorization", "Bearer "+key, "Idempotency-Key", "invoice-7")
		require.Equal(t, "done", string(r.raw))
	}
	require.Equal(t, 1, w.sent("/keyed"))
	require.Equal(t, "succeeded", a.keyed(t, key, fmt.Sprintf("/v1/runs/%s/finish", id), `{"exit_status":0}`).field(t, "state"))
	require.Equal(t, http.StatusUnauthorized, b.send(t, "POST", "/proxy/api/late", "", "Authorization", "Bearer "+key).status)

	// The process that started the other run dies.
	lost := approvals.RunOfKey(again)
	_, err = w.pool.Exec(t.Context(), `INSERT INTO run_heartbeats VALUES ($1, now() - interval '2 minutes')`, lost)
	require.NoError(t, err)
	dbtest.Eventually(t, "the run is lost", func() bool { return a.stored(t, lost).Grant.Ended != nil })
	require.Equal(t, approvals.OutcomeUnknown, a.stored(t, lost).State)
	a.requireInvariants(t)
}
