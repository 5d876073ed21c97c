package sdktest_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"countersign/db/dbtest"
	"countersign/slack/emulator"
)

const memoryLimit = 512 << 20

const memorySections = `
slack: {bot_token: env:BOT, signing_secrets: [env:SIGNING], api_url: "SLACK", team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: CHANNEL}
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [billing, flood, tools]}]
upstreams:
  - {name: billing, base_url: "UPSTREAM/billing", request_headers: [Accept, Content-Type, Content-Encoding], credentials: &key {header: Authorization, value: env:UPSTREAM_SECRET}}
  - {name: flood, protocol: mcp, base_url: "UPSTREAM/flood", credentials: *key}
  - {name: tools, protocol: mcp, base_url: "UPSTREAM/tools", max_response: 8MiB, credentials: *key}
rules:
  - {name: tools, match: {upstream: tools}, action: allow}
  - {name: small, match: {methods: [POST], when: 'size(body) < 2 || body.all(x, x != 1) && query.a == "1"'}, action: allow}
  - name: update
    match: {methods: [PATCH], path: "/customers/{id}"}
    preview: {path: "/customers/{id}", full_view_only: false}
    summary: {title: "Update {{ vars.id }}"}
    redact: [body.iban]
    stages: &peer [{name: peer, need: [{from: [bo], approvals: 1}]}]
  - {name: hidden, match: {methods: [PUT]}, redact: ["body.*"], stages: *peer}
  - {name: ask, match: {}, stages: *peer}
`

// dense returns a JSON list of about size bytes.
func dense(item string, size int) string {
	return "[" + strings.Repeat(item+",", size/(len(item)+1)) + item + "]"
}

// deepZeros is an object with one long name, 28 nested lists, and zeros up to about size bytes.
func deepZeros(size int) string {
	return `{"` + strings.Repeat("k", 200) + `":` + strings.Repeat("[", 27) + dense("0", size) + strings.Repeat("]", 27) + "}"
}

// denseUpstream responds with JSON that has as many values as its size allows.
func denseUpstream(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	var m struct {
		ID     json.RawMessage
		Method string
	}
	_ = json.NewDecoder(r.Body).Decode(&m)
	result := `{"supportedVersions":["2026-07-28"]}`
	switch {
	case strings.HasPrefix(r.URL.Path, "/billing"):
		_, _ = io.WriteString(w, deepZeros(250_000))
		return
	case m.Method == "tools/list" && r.URL.Path == "/flood":
		result = `{"tools":` + dense("0", 14<<20) + "}"
	case m.Method == "tools/list":
		result = `{"tools":[{"name":"dump","inputSchema":{"type":"object"}},{"name":"dense","inputSchema":{"a":` + dense("{}", 3<<20) + "}}]}"
	case m.Method == "tools/call":
		result = `{"content":[{"type":"text","text":"dumped"}],"structuredContent":{"rows":` + dense(`{"":0}`, 7<<20) + "}}"
	}
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, m.ID, result)
}

// asCaller returns the status and the start of the response, or the error as its text.
func (g *gate) asCaller(t *testing.T, method, path, body string, headers ...string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, g.url+path, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	headers = append([]string{"Authorization", "Bearer " + g.key, "Content-Type", "application/json", "Accept", "application/json, text/event-stream"}, headers...)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close() //nolint:errcheck // only read
	text, _ := io.ReadAll(io.LimitReader(res.Body, 4000))
	return strconv.Itoa(res.StatusCode) + " " + string(text)
}

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

// busy matches the response to a request that timed out, as on a loaded machine. MCP reports that in a tool result.
var busy = regexp.MustCompile(`^503|The call has NOT been confirmed|You can retry it later`)

// The kernel refuses the service any memory beyond the limit, which ends a Go process.
//
//nolint:paralleltest // the service has its real deadlines, and this input keeps the processors busy
func TestE2EDenseInputFitsIn512MiB(t *testing.T) {
	const channel = "C01BILLING"
	g, upstream := newGate(t), httptest.NewServer(http.HandlerFunc(denseUpstream))
	t.Cleanup(upstream.Close)
	workspace := emulator.New(emulator.Config{Workspace: emulator.Demo(), BotToken: "xoxb-test"})
	t.Cleanup(workspace.Close)
	_, err := workspace.Start(t.Context(), "127.0.0.1:0")
	require.NoError(t, err)
	g.server.Env = append(g.server.Env, "BOT=xoxb-test", "SIGNING=0123456789abcdef0123456789abcdef", "GOMEMLIMIT=384MiB")
	g.serveWith(t, strings.NewReplacer("UPSTREAM/", upstream.URL+"/", "SLACK", workspace.APIURL(), "CHANNEL", channel).Replace(memorySections))
	pid := g.server.Process().Pid
	require.NoError(t, unix.Prlimit(pid, unix.RLIMIT_DATA, &unix.Rlimit{Cur: memoryLimit, Max: memoryLimit}, nil))

	rpc := func(method, params string) string {
		return `{"jsonrpc":"2.0","id":1,"method":"` + method + `","params":` + params + "}"
	}
	var all sync.WaitGroup
	for name, c := range map[string]struct {
		method, path, body, want string
		headers                  []string
	}{
		"preview":        {"PATCH", "/proxy/billing/customers/1", deepZeros(1_000_000), "^202", nil},
		"condition":      {"POST", "/proxy/billing/a", dense("[[[[]]]]", 1_000_000), "^202", nil},
		"redaction":      {"PUT", "/proxy/billing/b", dense("0", 3<<20), "^(202|403)", nil},
		"control bytes":  {"POST", "/proxy/billing/c", strings.Repeat("\x01", 3<<20), "^202", []string{"Content-Type", "text/plain"}},
		"gzip":           {"POST", "/proxy/billing/d", gzipped(`{"a":"` + strings.Repeat("0", 40<<20) + `"}`), "^403.*method override", []string{"Content-Encoding", "gzip"}},
		"submit":         {"POST", "/v1/tickets", `{"upstream":"billing","method":"GET","path":"/","query":{"a":` + dense("0", 3<<20) + "}}", "^400.*too many values", nil},
		"list of tools":  {"POST", "/mcp/flood", rpc("tools/list", "{}"), "cannot be listed", nil},
		"definition":     {"POST", "/mcp/tools", rpc("tools/list", "{}"), `"dump"`, nil},
		"tool result":    {"POST", "/mcp/tools", rpc("tools/call", `{"name":"dump","arguments":{"a":`+dense("{}", 3<<20)+"}}"), "dumped", nil},
		"metadata":       {"POST", "/mcp/tools", rpc("tools/list", `{"_meta":{"a":`+dense("{}", 3<<20)+"}}"), "^400.*too many values", nil},
		"deep arguments": {"POST", "/mcp/tools", rpc("tools/call", `{"name":"dump","arguments":{"a":`+strings.Repeat("[", 900)+strings.Repeat("]", 900)+"}}"), "too deeply", nil},
	} {
		all.Go(func() {
			headers := append(slices.Clone(c.headers), "Idempotency-Key", strings.ReplaceAll(name, " ", "-"), "Countersign-Async", "true")
			got := g.asCaller(t, c.method, c.path, c.body, headers...)
			for retries := 5; retries > 0 && busy.MatchString(got); retries-- {
				got = g.asCaller(t, c.method, c.path, c.body, headers...)
			}
			assert.Regexp(t, "(?s)"+c.want, got, name)
		})
	}
	all.Wait()
	dbtest.Eventually(t, "the card with the preview is posted", func() bool {
		cards, _ := json.Marshal(workspace.Messages(channel))
		return !g.server.Running() || bytes.Contains(cards, []byte("cannot be compared with the preview"))
	})
	log, _ := os.ReadFile(g.server.Log.Name())
	require.True(t, g.server.Running(), "%.4000s", log)
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	t.Logf("%s", regexp.MustCompile(`VmHWM:.*`).Find(status))
}
