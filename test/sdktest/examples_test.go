//go:build examples

package sdktest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
	"countersign/test/harness"
	"countersign/test/ports"
)

// The tests with the build tag "examples" run the programs in examples/. scripts/test-examples installs what they need.

const exampleSecret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="

const exampleConfiguration = `
server: {listen: "%[1]s", public_url: "http://%[1]s"}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
egress: {callbacks: {allow_loopback: true, allow_http: true}}
people:
  - {name: ana, email: ana@example.com}
  - {name: bo, key_sha256: env:APPROVER_HASH}
callers:
  - name: bot
    key_sha256: env:CALLER_HASH
    owners: [ana]
    upstreams: [billing]
    callbacks:
      secret: env:CALLBACK_SECRET
      origins: [{origin: "http://%[3]s", schedule: [0s, 2s, 2s, 5s, 5s, 10s, 10s, 20s, 30s]}]
upstreams: [{name: billing, base_url: "%[2]s", mcp: true}]
rules: [{name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}]
`

// example is a gate, with the environment of a program that uses it.
type example struct {
	*gate
	receiver string // an address
	env      []string
}

func newExample(t *testing.T) *example {
	t.Helper()
	e := &example{gate: newGate(t), receiver: ports.Reserve(t)}
	e.server.Env = append(e.server.Env, "CALLBACK_SECRET="+exampleSecret)
	e.restart(t, fmt.Sprintf(exampleConfiguration, e.server.Addr, e.upstream.URL, e.receiver))
	model := httptest.NewServer(http.HandlerFunc(scriptedModel))
	t.Cleanup(model.Close)
	e.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(),
		"COUNTERSIGN_URL=" + e.url, "COUNTERSIGN_KEY=" + e.key, "CALLBACK_SECRET=" + exampleSecret, "CALLBACK_ADDRESS=" + e.receiver,
		"OPENAI_BASE_URL=" + model.URL, "OPENAI_API_KEY=none", "OPENAI_AGENTS_DISABLE_TRACING=1",
	}
	return e
}

// scriptedModel speaks OpenAI's chat completions. It asks for the refund, and then quotes the tool's result.
func scriptedModel(w http.ResponseWriter, r *http.Request) {
	raw, _ := io.ReadAll(r.Body)
	var request struct {
		Messages []struct {
			Role    string
			Content json.RawMessage
		}
	}
	if err := json.Unmarshal(raw, &request); err != nil || len(request.Messages) == 0 {
		http.Error(w, "no messages", http.StatusBadRequest)
		return
	}
	last := request.Messages[len(request.Messages)-1]
	message := map[string]any{"role": "assistant", "content": "The tool said: " + string(last.Content)}
	if last.Role != "tool" {
		arguments := fmt.Sprintf(`{"charge": %q, "amount": 4900}`, regexp.MustCompile(`ch_\d+`).Find(last.Content))
		name := "refund_charge"
		if bytes.Contains(raw, []byte("billing_request")) {
			name, arguments = "billing_request", `{"method": "POST", "path": "/refunds", "body": `+arguments+`}`
		}
		call := map[string]any{"id": "call_1", "type": "function", "function": map[string]string{"name": name, "arguments": arguments}}
		message = map[string]any{"role": "assistant", "tool_calls": []any{call}}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{
		"id": "1", "object": "chat.completion", "created": 1, "model": "scripted",
		"choices": []any{map[string]any{"index": 0, "finish_reason": "stop", "message": message}},
	})
}

// examplePath returns a path in the repository. It refuses if a program could reach anything but this machine.
func examplePath(t *testing.T, path string) string {
	t.Helper()
	interfaces, err := net.Interfaces()
	require.NoError(t, err)
	for _, i := range interfaces {
		require.True(t, i.Flags&net.FlagLoopback != 0 || i.Flags&net.FlagUp == 0, "%s is up: use make test-examples", i.Name)
	}
	path, err = filepath.Abs("../../" + path)
	require.NoError(t, err)
	return path
}

// commandFor returns the command that runs a file of examples/.
func commandFor(t *testing.T, file string) []string {
	t.Helper()
	if strings.HasSuffix(file, ".py") {
		return []string{examplePath(t, "bin/examples/bin/python"), examplePath(t, "examples/"+file)}
	}
	return []string{"node", examplePath(t, "examples/"+file)}
}

// process is a running example.
type process struct {
	cmd    *exec.Cmd
	stdout string // a file
}

func (e *example) start(t *testing.T, command ...string) process {
	t.Helper()
	stdout, err := os.CreateTemp(t.TempDir(), "stdout")
	require.NoError(t, err)
	p := process{cmd: exec.CommandContext(t.Context(), command[0], command[1:]...), stdout: stdout.Name()} //nolint:gosec // our own examples
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = e.env, stdout, t.Output()
	require.NoError(t, p.cmd.Start())
	require.NoError(t, stdout.Close())
	t.Cleanup(p.kill)
	return p
}

func (p process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

func (p process) output() string {
	text, _ := os.ReadFile(p.stdout)
	return string(text)
}

// approveLate kills the program while its call waits, approves the call, and starts the program again.
func (e *example) approveLate(t *testing.T, first process) process {
	t.Helper()
	pending := e.awaitTicket(t, "refunds", "pending")
	first.kill()
	require.Empty(t, e.upstream.receivedFor("refunds"))
	e.decideTicket(t, pending.ID, "approve", "")
	e.awaitTicket(t, "refunds", "succeeded")
	return e.start(t, first.cmd.Args...)
}

// requireOneCall checks that the program printed the upstream's response, for one ticket and one call.
func (e *example) requireOneCall(t *testing.T, p process) {
	t.Helper()
	require.Contains(t, p.output(), upstreamID)
	e.awaitTicket(t, "refunds", "succeeded")
	calls := e.upstream.receivedFor("refunds")
	require.Len(t, calls, 1)
	require.JSONEq(t, `{"charge": "ch_42", "amount": 4900}`, calls[0].body)
}

func TestExampleGetsItsResultAfterARestart(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"python/refund.py", "python/openai_agent.py", "typescript/langgraph.ts", "typescript/refund.ts", "typescript/vercel-agent.ts"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			e := newExample(t)
			second := e.approveLate(t, e.start(t, append(commandFor(t, file), "ch_42")...))
			require.NoError(t, second.cmd.Wait())
			e.requireOneCall(t, second)
		})
	}
}

func TestExampleReceivesItsCallbackAfterARestart(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"python/receiver.py", "typescript/receiver.ts"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			newExample(t).receiveCallback(t, commandFor(t, file))
		})
	}
}

func TestExampleVerifiesItsCallbackWithAPublicKey(t *testing.T) {
	t.Parallel()
	e := newExample(t)
	printed, err := exec.CommandContext(t.Context(), e.server.Binary, "keys", "signing", "--json").Output() //nolint:gosec // the test's own build
	require.NoError(t, err)
	var key struct{ Private, Public string }
	require.NoError(t, json.Unmarshal(printed, &key))
	e.server.Env = append(e.server.Env, "SIGNING_KEY="+key.Private)
	text := fmt.Sprintf(exampleConfiguration, e.server.Addr, e.upstream.URL, e.receiver) + "signing: {keys: [env:SIGNING_KEY]}\n"
	e.restart(t, strings.Replace(text, "schedule:", "signature: ed25519, schedule:", 1))
	var endpoints struct{ Items []struct{ ID string } }
	e.callAPI(t, e.key, http.MethodGet, "/v1/callback-endpoints", nil, &endpoints)
	require.Len(t, endpoints.Items, 1)
	e.env = append(e.env, "CALLBACK_SECRET=", "PUBLIC_KEY="+key.Public, "ENDPOINT_ID="+endpoints.Items[0].ID)
	e.receiveCallback(t, commandFor(t, "typescript/receiver.ts"))
}

// receiveCallback has a receiver answer the challenge, and get a callback that was sent while it was down.
func (e *example) receiveCallback(t *testing.T, command []string) {
	t.Helper()
	_, port, _ := strings.Cut(e.receiver, ":")
	first := e.start(t, slices.Concat(command, []string{port})...)
	e.awaitListener(t, e.receiver)
	e.submitWithCallback(t)
	e.requireForgeryRefused(t)

	second := e.approveLate(t, first)
	dbtest.Eventually(t, "the callback", func() bool { return strings.Contains(second.output(), "ticket.succeeded") })
	e.requireOneCall(t, second)
}

func (e *example) awaitListener(t *testing.T, address string) {
	t.Helper()
	dbtest.Eventually(t, "a listener on "+address, func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	})
}

// submitWithCallback submits once. The submit waits while the receiver answers the gate's challenge.
func (e *example) submitWithCallback(t *testing.T) {
	t.Helper()
	caller, err := client.New(client.Config{BaseURL: e.url, Key: client.Secret(e.key)})
	require.NoError(t, err)
	_, err = caller.Submit(t.Context(), client.Call{
		Upstream: "billing", Method: http.MethodPost, Path: "/refunds", Body: []byte(`{"charge": "ch_42", "amount": 4900}`),
		CallbackURL: "http://" + e.receiver + "/hook",
	})
	require.NoError(t, err)
}

func TestExampleTestsEachEnding(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(bin), 0o711)) //nolint:gosec // Postgres may run under another account
	require.NoError(t, harness.Build(t.Context(), "", filepath.Join(bin, "countersign")))
	cmd := exec.CommandContext(t.Context(), "npm", "test")
	cmd.Dir = examplePath(t, "examples/typescript")
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), " pass 10")
}

func (e *example) requireForgeryRefused(t *testing.T) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+e.receiver+"/hook", strings.NewReader(`{"type": "ticket.succeeded"}`))
	require.NoError(t, err)
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusUnauthorized, res.StatusCode)
}

func TestExampleWorkflowContinuesAfterARestart(t *testing.T) {
	t.Parallel()
	e := newExample(t)
	address := ports.Reserve(t)
	_, port, _ := strings.Cut(address, ":")
	temporal := examplePath(t, "bin/examples/bin/temporal")
	e.env = append(e.env, "TEMPORAL_ADDRESS="+address)
	e.start(t, temporal, "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--port", port, "--log-level", "never")
	dbtest.Eventually(t, "Temporal's server", func() bool {
		return e.start(t, temporal, "operator", "namespace", "describe", "--namespace", "default").cmd.Wait() == nil
	})
	second := e.approveLate(t, e.start(t, examplePath(t, "bin/examples/bin/temporal-example"), "ch_42"))
	require.NoError(t, second.cmd.Wait())
	e.requireOneCall(t, second)
}
