package sdktest_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/policy"
	"countersign/test/auditcheck"
	"countersign/test/harness"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

// upstreamSecret is the credential of every upstream.
const upstreamSecret = "UPSTREAMSECRET0123456789"

// A word in the path selects the rule. The recipes are appended as the upstreams.
const configuration = `
server: {listen: "ADDRESS", public_url: "http://ADDRESS", max_body: 4MiB}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
people:
  - {name: ana, email: ana@example.com}
  - {name: bo, key_sha256: env:APPROVER_HASH}
callers:
  - {name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [stripe, github, gitlab, openai, anthropic, s3, billing]}
rules:
  - {name: allowed, match: {when: 'path.contains("allowed")'}, action: allow}
  - {name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}
upstreams:
`

// gate is a countersign binary in front of the upstream.
type gate struct {
	url, port, config string
	database          string
	key, approverKey  string
	upstream          *upstream
	server            harness.Server
}

func newGate(tb testing.TB) *gate {
	tb.Helper()
	dir := tb.TempDir()
	g := &gate{upstream: startUpstream(tb), database: dbtest.Fresh(tb), config: filepath.Join(dir, "countersign.yaml")}
	binary := filepath.Join(dir, "countersign")
	require.NoError(tb, harness.Build(tb.Context(), "", binary))
	address, err := harness.FreeAddress(tb.Context())
	require.NoError(tb, err)
	g.url, g.port = "http://"+address, strings.TrimPrefix(address, "127.0.0.1:")
	log, err := os.Create(filepath.Join(dir, "server.log")) //nolint:gosec // a temporary directory
	require.NoError(tb, err)
	g.server = harness.Server{Name: "countersign", Addr: address, Binary: binary, Args: []string{"serve", "--config", g.config}, Env: g.environment(tb), Log: log}
	tb.Cleanup(func() {
		g.server.Kill()
		require.NoError(tb, log.Close())
	})
	auditcheck.ServerAtEnd(tb, &g.server)
	return g
}

func (g *gate) environment(tb testing.TB) []string {
	tb.Helper()
	key, keyHash, err := policy.NewKey()
	require.NoError(tb, err)
	approverKey, approverHash, err := policy.NewPersonKey()
	require.NoError(tb, err)
	g.key, g.approverKey = key, approverKey
	return []string{
		"DATABASE_URL=" + g.database, "KEYSET=" + dbtest.Keyset, "EVENT_KEY=" + dbtest.EventKey, "CHECKPOINT_KEY=" + dbtest.CheckpointKey,
		"CALLER_HASH=" + keyHash, "APPROVER_HASH=" + approverHash, "UPSTREAM_SECRET=" + upstreamSecret,
	}
}

var origin, secretReference = regexp.MustCompile(`https://[^/\s]+`), regexp.MustCompile(`env:\w+`)

// serve starts or restarts the binary with the recipes' upstreams, which hold a request for the given time.
func (g *gate) serve(t *testing.T, hold string) {
	t.Helper()
	text := strings.ReplaceAll(configuration, "ADDRESS", g.server.Addr)
	for _, preset := range presets {
		entry := origin.ReplaceAllString(recipe(t, preset, "yaml"), g.upstream.URL)
		entry = secretReference.ReplaceAllString(entry, "env:UPSTREAM_SECRET")
		text += strings.ReplaceAll(entry, "stripe.countersign.example.com", "localhost") + "  hold: " + hold + "\n"
	}
	g.restart(t, text)
}

// restart starts the binary with a configuration, after it has stopped the one that runs.
func (g *gate) restart(tb testing.TB, text string) {
	tb.Helper()
	if g.server.Running() {
		require.NoError(tb, g.server.Drain(tb.Context()))
	}
	require.NoError(tb, os.WriteFile(g.config, []byte(text), 0o600))
	if err := g.server.Start(tb.Context()); err != nil {
		log, _ := os.ReadFile(g.server.Log.Name())
		require.NoError(tb, err, "%s", log)
	}
}

type ticket struct{ ID, Path, State, Digest string }

// asApprover calls the API with the approver's key and decodes the response.
func (g *gate) asApprover(t *testing.T, method, path string, body []byte, response any) {
	t.Helper()
	g.callAPI(t, g.approverKey, method, path, body, response)
}

func (g *gate) callAPI(t *testing.T, key, method, path string, body []byte, response any) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, g.url+path, bytes.NewReader(body))
	require.NoError(t, err)
	req.Close = true // the server is restarted
	req.Header.Set("Authorization", "Bearer "+key)
	req.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer res.Body.Close() //nolint:errcheck // read to the end
	raw, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	require.Less(t, res.StatusCode, 300, "%s", raw)
	require.NoError(t, json.Unmarshal(raw, response))
}

// awaitTicket waits until a call with the name in its path has a ticket in a state. The call must have no other ticket.
func (g *gate) awaitTicket(t *testing.T, name, state string) (found ticket) {
	t.Helper()
	dbtest.Eventually(t, name+" is "+state, func() bool {
		var list struct{ Items []ticket }
		g.asApprover(t, http.MethodGet, "/v1/tickets?page_size=100", nil, &list)
		count := 0
		for _, item := range list.Items {
			if strings.Contains(item.Path, name) {
				found, count = item, count+1
			}
		}
		require.LessOrEqual(t, count, 1, "tickets for %s", name)
		return found.State == state
	})
	return found
}

// decide gives a verdict on the pending ticket of a call.
func (g *gate) decide(t *testing.T, name, verdict, comment string) {
	t.Helper()
	g.decideTicket(t, g.awaitTicket(t, name, "pending").ID, verdict, comment)
}

func (g *gate) decideTicket(t *testing.T, id, verdict, comment string) {
	t.Helper()
	var pending ticket
	path := "/v1/tickets/" + id
	g.asApprover(t, http.MethodGet, path, nil, &pending)
	body, err := json.Marshal(map[string]string{"verdict": verdict, "digest": pending.Digest, "comment": comment})
	require.NoError(t, err)
	g.asApprover(t, http.MethodPost, path+"/decisions", body, &pending)
}
