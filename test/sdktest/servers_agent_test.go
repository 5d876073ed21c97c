//go:build servers

package sdktest_test

import (
	"bufio"
	"io"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The upstream has no setting but mcp, so the gate runs with its defaults.
const defaultAgentConfiguration = `
server: {listen: "ADDRESS", public_url: "http://ADDRESS"}
encryption: {keyset: env:KEYSET}
audit: {event_key: env:EVENT_KEY, checkpoint_key: env:CHECKPOINT_KEY}
people: [{name: ana, email: ana@example.com}, {name: bo, key_sha256: env:APPROVER_HASH}]
callers: [{name: bot, key_sha256: env:CALLER_HASH, owners: [ana], upstreams: [billing]}]
upstreams: [{name: billing, base_url: "UPSTREAM", mcp: true}]
rules: [{name: ask, match: {}, stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]}]
`

// agent is a run of testdata/openai_agent.py.
type agent struct {
	outputs *bufio.Scanner
	stdin   io.Writer
}

func startAgent(t *testing.T, g *gate, args ...string) agent {
	t.Helper()
	python, err := filepath.Abs("../../bin/agents/bin/python")
	require.NoError(t, err)
	require.FileExists(t, python, "run scripts/ensure-agents first")
	cmd := exec.CommandContext(t.Context(), python, append([]string{"testdata/openai_agent.py", g.url + "/mcp"}, args...)...) //nolint:gosec // a script of this test
	cmd.Env, cmd.Stderr = append(offline(t), "COUNTERSIGN_KEY="+g.key), t.Output()
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it, unless it had finished
	return agent{bufio.NewScanner(stdout), stdin}
}

// sees returns the next tool output that the model gets.
func (a agent) sees(t *testing.T) string {
	t.Helper()
	require.True(t, a.outputs.Scan(), "the agent has ended")
	t.Log(a.outputs.Text())
	return a.outputs.Text()
}

func (a agent) retry(t *testing.T) {
	t.Helper()
	_, err := io.WriteString(a.stdin, "\n")
	require.NoError(t, err)
}

func TestOpenAIAgentsServer(t *testing.T) { //nolint:paralleltest // the subtests share one server
	g, upstream := newGate(t), &countingUpstream{}
	api := httptest.NewServer(upstream)
	t.Cleanup(api.Close)
	g.restart(t, strings.NewReplacer("ADDRESS", g.server.Addr, "UPSTREAM", api.URL).Replace(defaultAgentConfiguration))
	requireOneCall := func(t *testing.T, path, output string) {
		t.Helper()
		require.Contains(t, output, "status 200")
		require.Contains(t, output, "POST "+path+` {\"amount\":4900}`)
		g.awaitTicket(t, path, "succeeded") // it fails if there is a second ticket
		require.Equal(t, 1, upstream.received(path))
	}

	t.Run("ApprovalBetweenTimeoutAndRetry", func(t *testing.T) {
		a := startAgent(t, g, "/between")
		require.Contains(t, a.sees(t), "Timed out")
		g.decide(t, "/between", "approve", "fine")
		g.awaitTicket(t, "/between", "succeeded")
		time.Sleep(time.Second) //nolint:forbidigo // the result goes to the abandoned request, which gives no signal
		a.retry(t)
		output := a.sees(t)
		require.Contains(t, output, "An identical call WAS made")
		requireOneCall(t, "/between", output)
	})
	t.Run("ApprovalAfterSeveralTimeouts", func(t *testing.T) {
		a := startAgent(t, g, "/several")
		require.Contains(t, a.sees(t), "Timed out")
		a.retry(t)
		require.Contains(t, a.sees(t), "Timed out")
		a.retry(t)
		g.decide(t, "/several", "approve", "fine")
		output := a.sees(t)
		for ; strings.Contains(output, "Timed out"); output = a.sees(t) {
			a.retry(t)
		}
		requireOneCall(t, "/several", output)
	})
	t.Run("PatientHostNeedsOneCall", func(t *testing.T) {
		a := startAgent(t, g, "/patient", "120")
		g.awaitTicket(t, "/patient", "pending")
		time.Sleep(6 * time.Second) //nolint:forbidigo // longer than the SDK's default timeout
		g.decide(t, "/patient", "approve", "fine")
		output := a.sees(t)
		require.Contains(t, output, "The call was made.")
		require.NotContains(t, output, "NOT")
		requireOneCall(t, "/patient", output)
	})
}
