package sdktest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/policy"
)

// A word in the path or in the arguments selects the rule.
const agentConfiguration = `
server: {listen: "ADDRESS", public_url: "http://ADDRESS", max_body: 256KiB}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
people:
  - {name: ana, email: ana@example.com}
  - {name: bo, key_sha256: env:APPROVER_HASH}
  - {name: chen, key_sha256: SECOND_HASH}
callers:
  - {name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [billing, crm, plain, everything]}
  - {name: other, key_sha256: OTHER_HASH, owners: [ana], upstreams: [crm]}
upstreams:
  - {name: billing, base_url: "UPSTREAM", mcp: true, hold: 2s, methods: [GET, POST], credentials: {header: Authorization, value: env:UPSTREAM_SECRET}}
  - {name: crm, base_url: "UPSTREAM", mcp: {openapi: "DOCUMENT", operations: [getContact]}}
  - {name: plain, base_url: "UPSTREAM"}
  - {name: everything, protocol: mcp, base_url: "REFERENCE", hold: 2s, credentials: {header: Authorization, value: env:UPSTREAM_SECRET}}
rules:
  - {name: allowed-echo, match: {upstream: everything, tool: echo, when: 'args.message.contains("allowed")'}, action: allow}
  - {name: allowed, match: {when: 'path.contains("allowed")'}, action: allow}
  - {name: forbidden, match: {when: 'path.contains("forbidden")'}, action: deny, reason: agents never do this}
  - {name: ask, match: {}, stages: [{name: peers, need: [{from: [bo, chen], approvals: 2}]}]}
`

// countingUpstream echoes each request. A word in the path selects another response.
type countingUpstream struct {
	mu    sync.Mutex
	paths []string
}

func (u *countingUpstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	u.mu.Lock()
	u.paths = append(u.paths, r.URL.Path)
	u.mu.Unlock()
	w.Header().Set("Content-Type", "text/plain")
	switch {
	case strings.Contains(r.URL.Path, "lost"):
		panic(http.ErrAbortHandler)
	case strings.Contains(r.URL.Path, "missing"):
		http.Error(w, "no such customer", http.StatusNotFound)
	case strings.Contains(r.URL.Path, "large"):
		_, _ = io.WriteString(w, strings.Repeat("€uro", 20_000))
	default:
		_, _ = fmt.Fprintf(w, "%s %s %s", r.Method, r.RequestURI, body) //nolint:gosec // plain text
	}
}

func (u *countingUpstream) received(text string) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return strings.Count(strings.Join(u.paths, "\n"), text)
}

// TestE2EAgents runs scripts/sdks/mcp-agent.js, which has the scenarios, against the real binary.
func TestE2EAgents(t *testing.T) {
	t.Parallel()
	g, upstream, reference := newGate(t), &countingUpstream{}, startReferenceServer(t)
	api := httptest.NewServer(upstream)
	t.Cleanup(api.Close)
	secondKey, secondHash, err := policy.NewPersonKey()
	require.NoError(t, err)
	otherKey, otherHash, err := policy.NewKey()
	require.NoError(t, err)
	document, err := filepath.Abs("../../policy/testdata/crm.openapi.json")
	require.NoError(t, err)
	config := strings.NewReplacer("ADDRESS", g.server.Addr, `"UPSTREAM"`, api.URL, "REFERENCE", reference.url,
		"DOCUMENT", document, "SECOND_HASH", secondHash, "OTHER_HASH", otherHash)
	require.NoError(t, os.WriteFile(g.config, []byte(config.Replace(agentConfiguration)), 0o600))
	if err := g.server.Start(t.Context()); err != nil {
		log, _ := os.ReadFile(g.server.Log.Name())
		require.NoError(t, err, "%s", log)
	}

	control := http.NewServeMux()
	control.HandleFunc("GET /received/{text}", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, upstream.received(r.PathValue("text"))+reference.received(r.PathValue("text"))) //nolint:gosec // a test server
	})
	control.HandleFunc("GET /kill-and-restart", func(http.ResponseWriter, *http.Request) {
		g.server.Kill()
		assert.NoError(t, g.server.Start(t.Context())) //nolint:contextcheck // the restart belongs to the test, not to this request
	})
	controller := httptest.NewServer(control)
	t.Cleanup(controller.Close)

	node := exec.CommandContext(t.Context(), "node", "--no-warnings", "--test-reporter=spec", "mcp-agent.js")
	node.Dir, node.Stdout, node.Stderr = "../../scripts/sdks", t.Output(), t.Output()
	node.Env = []string{"GATE=" + g.url, "CONTROL=" + controller.URL, "KEY=" + g.key, "OTHER_KEY=" + otherKey, "BO=" + g.approverKey, "CHEN=" + secondKey}
	require.NoError(t, node.Run(), "the scenarios need scripts/ensure-sdks")
}
