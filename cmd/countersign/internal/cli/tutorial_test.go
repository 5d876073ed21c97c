package cli

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/embedded"
	"countersign/slack/emulator"
	"countersign/test/ports"
)

// TestE2ETutorial runs the commands of docs/tutorial.md and types its answers. Only addresses and secrets are replaced,
// and the test waits for the callback, which a reader is too slow to miss.
func TestE2ETutorial(t *testing.T) {
	t.Parallel()
	github, calls := recorder(t, http.StatusNoContent)
	slack := socketWorkspace(t)
	pg, err := embedded.Start(t.Context(), embedded.Config{
		Dir: readableDir(t), Fast: true, Throwaway: true, MaxConnections: 25, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pg.Stop(context.WithoutCancel(t.Context()))) })
	_, receiverPort, _ := strings.Cut(unusedAddress(t), ":")
	local := strings.NewReplacer("https://api.github.com", github, "127.0.0.1:8080", unusedAddress(t), "9000", receiverPort,
		"countersign init\n", "countersign init\n"+allowReads, // init does not know the test's address as GitHub's
		"cat callbacks.log", "until test -s callbacks.log; do sleep 0.1; done; cat callbacks.log", "github_pat_…", "github_pat_test",
		"xoxb-…", "xoxb-test", "xapp-…", "xapp-test", "postgres://admin:…@db.example.com/postgres?sslmode=verify-full", pg.URL.Reveal())
	code := local.Replace(runnable(t, "tutorial.md"))
	require.NotContains(t, code, ":8080/")
	questions, answers := tutorialDialog(t)

	out := &buffer{}
	shell := unprivilegedShell(t, code)
	shell.Env = append(shell.Env, "SLACK_API_URL="+slack.BaseURL()+"/api/")
	shell.Stdin, shell.Stdout, shell.Stderr = strings.NewReader(local.Replace(answers)), out, out
	require.NoError(t, shell.Start())
	t.Cleanup(func() { t.Log(out) })
	require.Eventually(t, func() bool { return slack.Sockets() == 2 }, 2*startLimit, 10*time.Millisecond, "the service connects to Slack")
	followFullCheck(t, slack, &running{stdout: out, stderr: out})
	asking := anyMessage(t, slack, hasButtons)
	require.Empty(t, calls, "nothing is sent before the approval")
	(&hot{slack: slack}).approve(t, "U02BO", asking)
	release := anyMessage(t, slack, func(m emulator.Message) bool { return hasButtons(m) && strings.Contains(m.Text, "/releases") })
	(&hot{slack: slack}).approve(t, "U02BO", release)
	require.NoError(t, shell.Wait())

	for _, want := range append(questions, "The connection to Slack works", "204 No Content", `"status":204`, "took effect: yes") {
		require.Contains(t, out.String(), want)
	}
	require.NotContains(t, out.String(), "github_pat_test")
	for _, want := range []string{"DELETE /repos/acme/shop/git/refs/heads/old-feature", "POST /repos/acme/shop/releases", "GET /repos/acme/shop/branches"} {
		got := arrival(t, calls, want)
		require.Equal(t, want, got.method+" "+got.path)
		require.Equal(t, "Bearer github_pat_test", got.header.Get("Authorization"))
	}
	require.Empty(t, calls, "each call is sent once")
	config, err := os.ReadFile(filepath.Join(shell.Dir, "countersign.yaml"))
	require.NoError(t, err)
	t.Logf("the configuration has %d lines", strings.Count(string(config), "\n"))
}

func socketWorkspace(t *testing.T, moreScopes ...string) *emulator.Server {
	t.Helper()
	s := emulator.New(emulator.Config{
		BotToken: "xoxb-test", AppToken: "xapp-test", Scopes: append(emulator.DefaultScopes(), moreScopes...), Workspace: emulator.Demo(), SocketMode: true,
	})
	_, err := s.Start(context.WithoutCancel(t.Context()), "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

// tutorialDialog returns the page's questions, and its answers with one on each line.
func tutorialDialog(t *testing.T) (questions []string, answers string) {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/tutorial.md")
	require.NoError(t, err)
	_, dialog, _ := strings.Cut(string(page), "```text\n")
	dialog, _, _ = strings.Cut(dialog, "```")
	for line := range strings.Lines(dialog) {
		question, answer, _ := strings.Cut(line, ": ")
		questions, answers = append(questions, question), answers+answer
	}
	return questions, answers
}

// unprivilegedShell prepares to run code in an empty directory, with countersign on the PATH. Root runs it as nobody.
func unprivilegedShell(t *testing.T, code string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	bin := readableDir(t)
	require.NoError(t, exec.CommandContext(t.Context(), "install", "-m", "755", self, filepath.Join(bin, "countersign")).Run()) //nolint:gosec // the test binary
	args := []string{"bash", "--norc", "-c", `set -eu; test "$(id -u)" != 0; trap 'kill $(jobs -p) 2> /dev/null || true; cat serve.log' EXIT` + "\n" + code}
	home := readableDir(t)
	if os.Geteuid() == 0 {
		require.NoError(t, os.Chown(home, 65534, 65534))
		args = append([]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}, args...)
	}
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...) //nolint:gosec // our own page
	cmd.Dir, cmd.Env = home, []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + home, asCountersign + "=1"}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, commandLimit // lets the trap run
	return cmd
}

// unusedAddress returns a loopback address that is reserved for the test.
func unusedAddress(t *testing.T) string {
	t.Helper()
	return ports.Reserve(t)
}
