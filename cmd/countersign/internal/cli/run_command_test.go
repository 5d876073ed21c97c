package cli

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/db/dbtest"
	"countersign/slack/emulator"
)

const runsSection = `
runs:
  - {name: refunds, callers: [bot], covers: [refund], max_calls: 20, stages: [{name: review, need: [{from: [security], approvals: 2}]}]}
  - {name: apply, callers: [bot], stages: [{name: review, need: [{from: [bo], approvals: 1}]}]}
  - {name: brief, callers: [bot], covers: [refund], max_duration: 15s, stages: [{name: review, need: [{from: [security], approvals: 2}]}]}
  - {name: hurried, callers: [bot], expires_in: 1s, stages: [{name: review, need: [{from: [bo], approvals: 1}]}]}
rules:
`

// runGate is a service with runs and Slack. A load balancer keeps its address across restarts.
type runGate struct {
	*hot
	env map[string]string
	// backend is nil while the service is down. refused counts the requests that arrived meanwhile.
	backend atomic.Pointer[url.URL]
	refused atomic.Int64
}

func newRunGate(t *testing.T) *runGate {
	t.Helper()
	g := &runGate{hot: serveWithSlack(t, workspace(t), "\nrules:\n", runsSection, "{name: bo, ", "{name: bo, key_sha256: "+hashOf("bo")+", ")}
	g.route(t)
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if backend := g.backend.Load(); backend != nil {
			httputil.NewSingleHostReverseProxy(backend).ServeHTTP(w, r)
			return
		}
		g.refused.Add(1)
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(balancer.Close)
	g.env = map[string]string{"COUNTERSIGN_URL": balancer.URL, "COUNTERSIGN_KEY": apiKey}
	return g
}

func (g *runGate) route(t *testing.T) {
	t.Helper()
	backend, err := url.Parse(g.base)
	require.NoError(t, err)
	g.backend.Store(backend)
	g.slack.SetInteractionsURL(g.base + "/slack/interactions")
}

// restart stops the service, calls meanwhile, and starts it again once a client has failed to reach it.
func (g *runGate) restart(t *testing.T, meanwhile func()) {
	t.Helper()
	g.backend.Store(nil)
	g.stop()
	g.end(t, startLimit)
	before := g.refused.Load()
	meanwhile()
	dbtest.Eventually(t, "a request fails", func() bool { return g.refused.Load() > before })
	g.served = serve(t, g.database, g.path)
	g.route(t)
}

func (g *runGate) asBo() map[string]string {
	return map[string]string{"COUNTERSIGN_URL": g.base, "COUNTERSIGN_KEY": keyOf("bo")}
}

func (g *runGate) decide(t *testing.T, verdict, id string, flags ...string) {
	t.Helper()
	digest := document(t, command(t, g.asBo(), "tickets", id, "--json").stdout.String())["digest"].(string)
	r := command(t, g.asBo(), append([]string{verdict, id, "--yes", "--digest", digest}, flags...)...)
	require.Equal(t, 0, r.code, r.stderr)
}

// message waits for the card of a ticket, or a reply to it, that contains a text.
func (g *runGate) message(t *testing.T, id string, reply bool, text string) (found emulator.Message) {
	t.Helper()
	dbtest.Eventually(t, "Slack shows "+text, func() bool {
		for _, m := range g.slack.Messages("C01BILLING") {
			if (m.ThreadTS != "") == reply && strings.Contains(m.Text, id[:8]+"…"+id[len(id)-4:]) && strings.Contains(m.Text, text) {
				found = m
			}
		}
		return found.TS != ""
	})
	return found
}

// spawned is countersign in a process of its own, because it forwards the signals that other tests send to this one.
type spawned struct {
	*running
	cmd   *exec.Cmd
	stdin io.WriteCloser
}

func spawn(t *testing.T, env map[string]string, args ...string) spawned {
	t.Helper()
	p := spawned{running: &running{stdout: &buffer{}, stderr: &buffer{}, done: make(chan struct{})}, cmd: exec.CommandContext(t.Context(), os.Args[0], args...)} //nolint:gosec // the test binary
	p.cmd.Env = []string{asCountersign + "=1", "PATH=" + os.Getenv("PATH"), "AWS_ACCESS_KEY_ID=" + apiKey}
	for name, value := range env {
		p.cmd.Env = append(p.cmd.Env, name+"="+value)
	}
	p.cmd.Stdout, p.cmd.Stderr, p.cmd.SysProcAttr = p.stdout, p.stderr, &syscall.SysProcAttr{Setsid: true}
	var err error
	p.stdin, err = p.cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, p.cmd.Start())
	go func() {
		defer close(p.done)
		_ = p.cmd.Wait() // the exit code has the outcome
		p.code = p.cmd.ProcessState.ExitCode()
	}()
	return p
}

// prints waits for a text in an output, and returns all of it.
func prints(t *testing.T, r *running, output *buffer, text string) string {
	t.Helper()
	dbtest.Eventually(t, "the command prints "+text, func() bool {
		select {
		case <-r.done:
			require.Contains(t, output.String(), text, r.stderr)
		default:
		}
		return strings.Contains(output.String(), text)
	})
	return output.String()
}

// waitsForApproval returns the ticket of a run command.
func waitsForApproval(t *testing.T, r *running) string {
	t.Helper()
	return ticketID.FindString(prints(t, r, r.stderr, "waiting for bo"))
}

func TestE2ERunCoversItsCallsWithOneCard(t *testing.T) {
	t.Parallel()
	g := newRunGate(t)
	p := spawn(t, g.env, "run", "refunds", "--justification", "the outage, hunter2", "--redact", "hunter2", "--",
		"sh", "-c", `echo "$COUNTERSIGN_KEY $AWS_ACCESS_KEY_ID $2 ready"; read -r line; echo "$line $1" >&2; exit 3`, "sh", "--password=hunter2", apiKey)
	id := waitsForApproval(t, p.running)
	card := g.message(t, id, false, "Up to 20 calls within 1 h")
	require.Contains(t, card.Text, "POST on billing, path /refunds")
	require.Contains(t, card.Text, "--password=[redacted] '$COUNTERSIGN_KEY'")
	require.NotContains(t, card.Text, "hunter2")
	g.await(t, id, "ticket.notified", 1)
	g.approve(t, "U02BO", card)
	prints(t, p.running, p.stderr, "has 1 of 2 approvals; waiting for chen, dev")
	require.Empty(t, p.stdout.String())
	g.approve(t, "U02CHEN", card)

	keys := strings.Fields(prints(t, p.running, p.stdout, "ready\n"))
	require.Regexp(t, "^csr_", keys[0])
	require.Equal(t, []string{keys[0], keys[0], keys[0], "ready"}, keys)
	for n := range 3 {
		r := command(t, map[string]string{"COUNTERSIGN_URL": g.base, "COUNTERSIGN_KEY": keys[0]}, "submit", "billing", "POST", "/refunds", "-d", fmt.Sprint(n), "--wait")
		require.Equal(t, 0, r.code, r.stderr)
	}
	g.message(t, id, false, "3 of 20 calls used")
	_, err := io.WriteString(p.stdin, "typed\n")
	require.NoError(t, err)
	require.Equal(t, 3, p.end(t, commandLimit))
	require.True(t, strings.HasSuffix(p.stderr.String(), "typed --password=hunter2\n"), p.stderr)

	require.Contains(t, g.message(t, id, true, "exit status 3").Text, "POST billing /refunds → 200 (3 times)")
	require.Len(t, g.slack.Messages("C01BILLING"), 2, "one card and one reply")
	shown := command(t, g.asBo(), "tickets", id).stdout.String()
	require.Regexp(t, `(?s)Enforced +Up to 20 calls.*Exit status +3`, shown)
	require.Contains(t, command(t, g.asBo(), "tickets", id, "--json").stdout.String(), "--password=[redacted]", "the secret was never sent")
}

func TestE2EStopTerminatesTheCommand(t *testing.T) {
	t.Parallel()
	g := newRunGate(t)
	p := spawn(t, g.env, "run", "apply", "--", "sh", "-c", `trap 'exit 0' TERM; echo ready; while :; do sleep 1; done`)
	id := waitsForApproval(t, p.running)
	g.message(t, id, false, "Countersign cannot enforce this run")
	g.decide(t, "approve", id)
	prints(t, p.running, p.stdout, "ready")
	card := g.message(t, id, false, "The command is running")
	_, err := g.slack.Click(t.Context(), "U02BO", card.Channel, card.TS, "cs.revoke", false)
	require.NoError(t, err)
	require.Equal(t, exitEnded, p.end(t, startLimit), p.stderr)
	require.Contains(t, p.stderr.String(), "the run was stopped by bo")
	g.message(t, id, true, "stopped by bo")
	g.state(t, id, "failed")
}

func TestE2ERunOfARemovedKeyIsNoSuccess(t *testing.T) {
	t.Parallel()
	g := newRunGate(t)
	p := spawn(t, g.env, "run", "apply", "--", "sh", "-c", `trap 'exit 0' TERM; echo ready; while :; do sleep 1; done`)
	g.decide(t, "approve", waitsForApproval(t, p.running))
	prints(t, p.running, p.stdout, "ready")
	config, err := os.ReadFile(g.path)
	require.NoError(t, err)
	replace(t, g.path, strings.Replace(string(config), fmt.Sprintf("%x", sha256.Sum256([]byte(apiKey))), strings.Repeat("ab", 32), 1))
	require.Equal(t, exitEnded, p.end(t, startLimit), p.stderr)
	require.Contains(t, p.stderr.String(), "rejects the run's key")
}

func TestE2ERunDiesOfAnInterrupt(t *testing.T) {
	t.Parallel()
	if signal.Ignored(os.Interrupt) {
		t.Skip("the tests run in the background, so their children ignore SIGINT")
	}
	g := newRunGate(t)
	interrupt := func(script string, approve bool) string {
		p := spawn(t, g.env, "run", "apply", "--", "sh", "-c", script)
		if id := waitsForApproval(t, p.running); approve {
			g.decide(t, "approve", id)
			prints(t, p.running, p.stdout, "ready")
		}
		require.NoError(t, p.cmd.Process.Signal(os.Interrupt))
		p.end(t, startLimit)
		return p.cmd.ProcessState.String()
	}
	require.Equal(t, "signal: interrupt", interrupt("true", false))
	require.Equal(t, "signal: interrupt", interrupt("echo ready; read -r line", true))
	require.Equal(t, "exit status 9", interrupt("trap 'exit 9' INT; echo ready; while :; do sleep 1; done", true))
}

func TestE2ERunChecksItsFilesAgainDuringAHalt(t *testing.T) {
	t.Parallel()
	g, plan := newRunGate(t), write(t, "plan.out", "create")
	halted := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/start") {
			httputil.NewSingleHostReverseProxy(g.backend.Load()).ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "10")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, `{"status":503,"code":"unavailable","detail":"calls are halted"}`)
	}))
	t.Cleanup(halted.Close)
	r := launch(t, map[string]string{"COUNTERSIGN_URL": halted.URL, "COUNTERSIGN_KEY": apiKey}, "run", "apply", "--file", plan, "--", "true")
	id := waitsForApproval(t, r)
	g.decide(t, "approve", id)
	prints(t, r, r.stderr, "waiting to start: calls are halted")
	require.NoError(t, os.WriteFile(plan, []byte("destroy"), 0o600))
	require.Equal(t, exitEnded, r.end(t, startLimit), r.stderr)
	g.state(t, id, "cancelled")
}

func TestFormatCallShowsARunAsText(t *testing.T) {
	t.Parallel()
	var ticket client.Ticket
	require.NoError(t, json.Unmarshal([]byte(`{"run":{},"call":{"complete":true,"body":"{\"command\":[\"tofu\",\"a b\"],\"show\":\"one\\ntwo\"}"}}`), &ticket))
	require.Regexp(t, `(?s)Command +tofu 'a b'.*\n  one\n  two\n`, formatCall(term.Style{}, ticket))
}

func TestE2ERunResumesAndOutlastsRestarts(t *testing.T) {
	t.Parallel()
	g := newRunGate(t)
	args := []string{"run", "apply", "--idempotency-key", "job-7", "--", "sh", "-c", "echo started; read -r line"}
	first := launch(t, g.env, args...)
	id := waitsForApproval(t, first)
	first.stop()
	require.Equal(t, exitNotDone, first.end(t, commandLimit))
	require.Contains(t, first.stderr.String(), "the same command resumes it")

	jobs := []spawned{spawn(t, g.env, args...), spawn(t, g.env, args...)}
	for _, p := range jobs {
		require.Equal(t, id, waitsForApproval(t, p.running))
	}
	g.restart(t, func() {})
	g.decide(t, "approve", id)
	dbtest.Eventually(t, "one job starts the command", func() bool { return jobs[0].stdout.String()+jobs[1].stdout.String() != "" })
	winner, loser := jobs[0], jobs[1]
	if winner.stdout.String() == "" {
		winner, loser = loser, winner
	}
	require.Equal(t, exitFailed, loser.end(t, startLimit))
	require.Contains(t, loser.stderr.String(), "one approval starts one command")
	require.Empty(t, loser.stdout.String())

	g.restart(t, func() {
		_, err := io.WriteString(winner.stdin, "go on\n")
		require.NoError(t, err)
	})
	require.Equal(t, 0, winner.end(t, startLimit), winner.stderr)
	g.state(t, id, "succeeded")
}

func TestE2ERunStartsNothingWithoutAValidApproval(t *testing.T) {
	t.Parallel()
	g, trace := newRunGate(t), filepath.Join(t.TempDir(), "started")
	start := func(args ...string) *running {
		return launch(t, g.env, append(append([]string{"run"}, args...), "--", "touch", trace)...)
	}
	requireUnstarted := func(r *running, code int, reason string) {
		require.Equal(t, code, r.end(t, startLimit), r.stderr)
		require.Contains(t, r.stderr.String(), reason)
		require.NoFileExists(t, trace)
	}
	r := start("apply")
	g.decide(t, "deny", waitsForApproval(t, r), "--comment", "not during the freeze")
	requireUnstarted(r, exitDenied, "not during the freeze")
	requireUnstarted(start("hurried"), exitEnded, "expired")
	requireUnstarted(start("misspelt"), exitFailed, "it has: refunds, apply")

	plan := write(t, "plan.out", "create")
	r = start("apply", "--file", plan, "--show", write(t, "plan.txt", "+ one bucket"))
	id := waitsForApproval(t, r)
	require.Contains(t, command(t, g.asBo(), "tickets", id, "--json").stdout.String(), "+ one bucket")
	require.NoError(t, os.WriteFile(plan, []byte("destroy"), 0o600))
	g.decide(t, "approve", id)
	requireUnstarted(r, exitEnded, "plan.out has changed")
	g.state(t, id, "cancelled")

	r = start("apply")
	require.Contains(t, command(t, g.asBo(), "stop", waitsForApproval(t, r)).stdout.String(), "cancelled")
	requireUnstarted(r, exitEnded, "stopped by bo")

	r = start("apply")
	id = waitsForApproval(t, r)
	r.stop()
	requireUnstarted(r, exitNotDone, "the ticket is cancelled")
	g.state(t, id, "cancelled")
}

func TestRunRefusesMistakesBeforeItAsks(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the server was asked") }))
	t.Cleanup(server.Close)
	env := map[string]string{"COUNTERSIGN_URL": server.URL, "COUNTERSIGN_KEY": apiKey}
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"deploy", exitUsage, "give the command after --"},
		{"deploy --", exitUsage, "give the command after --"},
		{"deploy -- no-such-program", 127, "no-such-program"},
		{"deploy -- ./run_command.go", 126, "permission denied"},
		{"deploy --file absent.out -- true", exitUsage, "absent.out"},
		{"deploy --file . -- true", exitUsage, "not a regular file"},
		{"deploy --show absent.txt -- true", exitUsage, "absent.txt"},
	} {
		command(t, env, strings.Fields("run "+c.args)...).requireRefused(t, c.code, c.says)
	}
}

func TestRunKeepsTheCommandsWords(t *testing.T) {
	t.Parallel()
	words := []string{"helm", "--help", "", "-", "--", "a,b", "-m", "\xff", "$HOME"}
	parser, err := newParser(io.Discard, io.Discard, func(int) { t.Error("help was printed") })
	require.NoError(t, err)
	parsed, err := parser.Parse(append([]string{"run", "deploy", "-m", "why", "--"}, words...))
	require.NoError(t, err)
	require.Equal(t, arguments(words), parsed.Selected().Target.Interface().(runCmd).Command)
}

func TestRedactHidesEveryOccurrence(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "", "none": "none", "abc=abc": "[redacted]=[redacted]", "xabcdex": "x[redacted]x", "zzz": "[redacted]", "a red": "a [redacted]",
	} {
		require.Equal(t, want, redact(text, []string{"abc", "", "cde", "zz", "red"}))
	}
}

func TestCutShortNamesTheLimit(t *testing.T) {
	t.Parallel()
	for ended, want := range map[string]string{
		"": "", "exited": "", "lost": "", "time_limit": "the run reached its limit of 30m (max_duration)",
		"call_limit": "the run reached its limit of 5 calls (max_calls)",
		"invalid":    "the run's approval no longer holds", "a later value": "the run's approval no longer holds",
	} {
		require.Equal(t, want, cutShort(client.Ticket{Run: &client.Run{Ended: ended, MaxCalls: 5, MaxDurationSeconds: 1800}}))
	}
}
