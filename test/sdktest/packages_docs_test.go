//go:build packages

package sdktest_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"countersign"
	"countersign/client"
	"countersign/db/dbtest"
	"countersign/test/ports"
)

// snippet is a program that the documentation shows.
type snippet struct{ Lang, Source string }

// snippetsOf returns the TypeScript and Python blocks of some pages.
func snippetsOf(t *testing.T, pages ...string) (all []snippet) {
	t.Helper()
	for _, name := range pages {
		page, err := os.ReadFile("../../" + name) //nolint:gosec // a page of ours
		require.NoError(t, err)
		for _, block := range regexp.MustCompile("(?s)```(ts|python)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
			all = append(all, snippet{map[string]string{"ts": "TypeScript", "python": "Python"}[block[1]], block[2]})
		}
	}
	return all
}

// firstSteps returns the samples that /docs shows for a submit, a poll and a callback.
func firstSteps(t *testing.T) (submit, poll, receive []snippet) {
	t.Helper()
	read := func(path string) (samples []snippet) {
		at, err := yaml.PathString(path + ".x-codeSamples")
		require.NoError(t, err)
		require.NoError(t, at.Read(strings.NewReader(string(countersign.OpenAPI)), &samples))
		require.Len(t, samples, 3)
		return samples
	}
	return read("$.paths./v1/tickets.post"), read("$.paths./v1/tickets/{id}.get"), read("$.webhooks.ticketEvent.post")
}

// command saves the program, and returns the command that runs it.
func (s snippet) command(t *testing.T, name string) []string {
	t.Helper()
	runner := map[string][2]string{"curl": {"sh", ".sh"}, "TypeScript": {"node", ".mts"}, "Python": {python(), ".py"}}[s.Lang]
	require.NoError(t, os.WriteFile(installed(name+runner[1]), []byte(s.Source), 0o600))
	return []string{runner[0], name + runner[1]}
}

func isReceiver(s snippet) bool { return strings.Contains(strings.ToLower(s.Source), "callback") }

func documentedSnippets(t *testing.T) []snippet {
	t.Helper()
	return snippetsOf(t, "README.md", "docs/callers.md", "sdk/typescript/README.md", "sdk/python/README.md")
}

func TestPackageCallsOfTheDocumentation(t *testing.T) {
	t.Parallel()
	calls := slices.DeleteFunc(documentedSnippets(t), isReceiver)
	submit, poll, _ := firstSteps(t)
	for i := range submit {
		calls = append(calls, snippet{submit[i].Lang, submit[i].Source + "\n" + poll[i].Source})
	}
	require.GreaterOrEqual(t, len(calls), 8)
	g := newPackageGate(t, "")
	for i, call := range calls {
		charge := fmt.Sprint("ch_", 100+i)
		call.Source = strings.ReplaceAll(call.Source, "ch_42", charge)
		cmd := installedProgram(t.Context(), g.url, g.key, call.command(t, charge)...)
		var out strings.Builder
		cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, "URL="+g.url, "KEY="+g.key), &out, t.Output()
		require.NoError(t, cmd.Start())
		scene{T: t, gate: g}.approveNewest()
		require.NoError(t, cmd.Wait(), call.Source)
		require.Contains(t, out.String(), "Zoë", call.Source)
		require.Len(t, g.received("/refunds"), i+1)
		require.Contains(t, g.received("/refunds")[i], charge)
	}
}

func (s scene) approveNewest() {
	dbtest.Eventually(s.T, "a pending ticket", func() bool {
		for ticket, err := range s.gate.bo.Tickets(s.Context(), client.Filter{States: []client.State{client.Pending}}) {
			require.NoError(s, err)
			_, err = s.gate.bo.Decide(s.Context(), ticket.ID, client.Approve, ticket.Digest, 0, "")
			require.NoError(s, err)
			return true
		}
		return false
	})
}

// Each documented receiver prints its events. failOnce replaces that function with one whose first call fails.
var failOnce = map[string]string{
	"TypeScript": `{ const { log } = console; console.log = () => { console.log = log; throw new Error("the database is away"); }; }` + "\n",
	"Python": `import builtins
def print(*_):
    globals()["print"] = lambda *words: builtins.print(*words, flush=True)
    raise RuntimeError("the database is away")
`,
}

func TestPackageReceiversOfTheDocumentation(t *testing.T) {
	t.Parallel()
	_, _, samples := firstSteps(t)
	receivers := slices.DeleteFunc(append(documentedSnippets(t), samples[1:]...), func(s snippet) bool { return !isReceiver(s) })
	for _, server := range []string{"node:http", "express", "hono", "flask", "fastapi"} {
		require.True(t, slices.ContainsFunc(receivers, func(s snippet) bool { return strings.Contains(s.Source, server) }), server)
	}
	var addresses, origins []string
	for i := range receivers {
		addresses = append(addresses, ports.Reserve(t))
		origins = append(origins, fmt.Sprintf(`{origin: "http://%s", schedule: [0s, 1s, 1s, 5s]}`, addresses[i]))
	}
	g := newPackageGate(t, "callbacks: {secret: env:CALLBACK_SECRET, origins: ["+strings.Join(origins, ",")+"]}")
	for i, receiver := range receivers {
		t.Run(receiver.Lang, func(t *testing.T) {
			t.Parallel()
			output := startReceiver(t, receiver, addresses[i])
			requireForgeryIsRefused(t, "http://"+addresses[i]+"/hook")
			caller, err := client.New(client.Config{BaseURL: g.url, Key: client.Secret(g.key)})
			require.NoError(t, err)
			call := client.Call{Upstream: "billing", Method: http.MethodPost, Path: "/allowed/refund", CallbackURL: "http://" + addresses[i] + "/hook"}
			ticket, err := caller.Submit(t.Context(), call) // this needs the answer to the challenge
			require.NoError(t, err, receiver.Source)
			dbtest.Eventually(t, "the second attempt of the callback", func() bool { return strings.Contains(output(), ticket.ID+" yes") })
			require.Contains(t, output(), "the database is away")
		})
	}
}

// startReceiver returns a function that reads the receiver's output.
func startReceiver(t *testing.T, s snippet, address string) func() string {
	t.Helper()
	_, port, _ := strings.Cut(address, ":")
	s.Source = failOnce[s.Lang] + strings.ReplaceAll(s.Source, "9000", port)
	command := s.command(t, "receiver"+port)
	switch {
	case strings.Contains(s.Source, "fastapi"):
		command = []string{python(), "-m", "uvicorn", "--port", port, "receiver" + port + ":app"}
	case strings.Contains(s.Source, "flask"):
		command = []string{python(), "-m", "flask", "--app", "receiver" + port, "run", "--port", port}
	}
	log, err := os.CreateTemp(t.TempDir(), "output")
	require.NoError(t, err)
	cmd := installedProgram(t.Context(), "", "", command...)
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(t, cmd.Start())
	output := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		t.Log(s.Source, output())
		require.NoError(t, log.Close())
	})
	dbtest.Eventually(t, "a listener on "+address, func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	})
	return output
}

func requireForgeryIsRefused(t *testing.T, url string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(`{"type": "ticket.succeeded"}`))
	require.NoError(t, err)
	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())
	require.Equal(t, http.StatusUnauthorized, res.StatusCode)
}
