package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/test/pty"
)

// The recipe runs as the manual has it, in a real interactive bash, except that its hour is shorter.
func TestE2EShellsAccessEndsByItself(t *testing.T) {
	t.Parallel()
	dir, laptop, address := readableDir(t), t.TempDir(), unusedAddress(t)
	upstream, calls := recorder(t, http.StatusOK)
	require.Equal(t, 0, command(t, nil, "init", "--dir", dir, "--upstream", "billing="+upstream, "--listen", address).code)
	page, err := os.ReadFile("../../../../docs/reference/runs.md")
	require.NoError(t, err)
	_, recipe, _ := strings.Cut(string(page), "<!-- shell -->\n```yaml\n")
	recipe, _, _ = strings.Cut(recipe, "```")
	config, err := os.OpenFile(filepath.Join(dir, "countersign.yaml"), os.O_APPEND|os.O_WRONLY, 0) //nolint:gosec // the test's own directory
	require.NoError(t, err)
	_, err = config.WriteString("---\n" + strings.Replace(recipe, "max_duration: 1h", "max_duration: 30s", 1))
	require.NoError(t, err)
	require.NoError(t, config.Close())
	require.NoError(t, os.WriteFile(filepath.Join(laptop, "eve.key"), []byte(keyOf("bot")), 0o600))
	operator := map[string]string{"COUNTERSIGN_CONFIG": dir, "EVE_KEY_SHA256": hashOf("bot")}
	launch(t, operator, "serve").logged(t, "serving")

	keyboard, terminal := pty.Open(t)
	self, err := os.Executable()
	require.NoError(t, err)
	line := strings.Replace(pageCode(t, "reference/runs.md", "shell"), "countersign", self, 1)
	shell := exec.CommandContext(t.Context(), "sh", "-c", "exec "+line) //nolint:gosec // our own page
	shell.Dir, shell.Stdin, shell.Stdout, shell.Stderr = laptop, terminal, terminal, terminal
	shell.Env = []string{asCountersign + "=1", "PATH=" + os.Getenv("PATH"), "HOME=" + laptop, "COUNTERSIGN_URL=http://" + address}
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, shell.Start())
	var screen buffer
	go func() { _, _ = io.Copy(&screen, keyboard) }()
	shows := func(text string) {
		t.Helper()
		defer func() { t.Log(screen.String()) }()
		dbtest.Eventually(t, "the terminal shows "+text, func() bool { return strings.Contains(screen.String(), text) })
	}
	post := func(path string) {
		t.Helper()
		_, err := fmt.Fprintf(keyboard, `curl -s -o /dev/null -w '%[1]s got %%{http_code}\n' -X POST $COUNTERSIGN_URL/proxy/billing%[1]s -H "Authorization: Bearer $COUNTERSIGN_KEY"`+"\n", path)
		require.NoError(t, err)
	}

	shows("waiting for")
	id := ticketID.FindString(screen.String())
	ticket := func(id string) map[string]any {
		return document(t, command(t, operator, "tickets", id, "--json").stdout.String())
	}
	r := command(t, operator, "approve", id, "--yes", "--digest", ticket(id)["digest"].(string))
	require.Equal(t, 0, r.code, r.stderr)
	shows("starting the command")
	post("/during")
	shows("/during got 200")
	arrival(t, calls, "the covered call")
	covered := document(t, command(t, operator, "tickets", "--path", "/during", "--json").stdout.String())
	require.Equal(t, []any{"eve"}, covered["requesters"])

	shows("terminating the command")
	dbtest.Eventually(t, "the end of the access", func() bool { return ticket(id)["run"].(map[string]any)["ended"] == "time_limit" })
	post("/after")
	shows("/after got 40")
	require.Empty(t, calls)
	_, err = keyboard.WriteString("exit 0\n")
	require.NoError(t, err)
	require.Error(t, shell.Wait())
	require.Equal(t, exitEnded, shell.ProcessState.ExitCode())
	require.Equal(t, "failed", ticket(id)["state"])
}
