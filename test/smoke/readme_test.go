package smoke_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/test/harness"
	"countersign/test/manual"
)

// makeDev runs make dev until the test ends. It returns the program, and a function that reads the output.
func makeDev(t *testing.T) (binary string, output func() string) {
	t.Helper()
	dir, err := harness.TempDir("readme") // Postgres may not be able to enter the checkout
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	binary = filepath.Join(dir, "countersign")
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "make", "-C", "../..", "dev", //nolint:gosec // our own paths
		"DEV_BINARY="+binary, fmt.Sprintf("ARGS=--port %d --dir %s/data", freePorts(t), dir))
	cmd.Env = append(os.Environ(), "DATABASE_URL=", "MAKEFLAGS=")
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	require.NoError(t, cmd.Start())
	output = func() string { return readFile(t, log.Name()) }
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
		_ = cmd.Wait()
		_ = log.Close()
		t.Log(output())
	})
	require.Eventually(t, func() bool { return strings.Contains(output(), "Ctrl-C stops") }, 5*time.Minute, 100*time.Millisecond)
	return binary, output
}

func TestE2EReadmeFollowsOneRefund(t *testing.T) {
	t.Parallel()
	binary, output := makeDev(t)
	find := func(pattern, text string) string {
		match := regexp.MustCompile(pattern).FindStringSubmatch(text)
		require.NotNil(t, match, "%s in %s", pattern, text)
		return match[1]
	}
	variables := find(`(URL=.*\nRECEIVER=.*\n)`, output())
	shell := func(code string) string {
		out, err := exec.CommandContext(t.Context(), "bash", "-euc", variables+code).CombinedOutput() //nolint:gosec // our own page
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	readme, steps := readFile(t, "../../README.md"), manual.Blocks(t, "../README.md", "")
	require.Len(t, steps, 4)
	submit, poll, callback, query := steps[0].Code+"\n", steps[1].Code, steps[2].Code, steps[3].Code

	const pending = `^\{"id":"(tkt_\w+)","state":"pending"`
	printed := shell(submit)
	id := find(pending, printed)
	variables += "T=" + id + "\n"
	chat := slack(find(`(http://\S+)/#U02BO`, output()))
	chat.click(t, bo, chat.card(t, id, 1, "[Approve]"), "approve")
	printed += shell(poll)
	require.Regexp(t, `"state":"succeeded","took_effect":"yes".*"id":"re_1"`, printed)
	require.Less(t, len(printed+shell(query)), 1500)
	dbtest.Eventually(t, "the callback arrives", func() bool { return strings.Contains(output(), "signature verified") })
	require.ElementsMatch(t, []string{`"ticket_id":"` + id + `"`, `"verified":true`, `"took_effect":"yes"`}, strings.Fields(shell(callback)))
	require.Contains(t, shell(query), find(`\n( \{ana\} .*)`, readme))

	require.NotEqual(t, id, find(pending, shell(submit)), "the walk-through works a second time")

	policy := find(`demo policy +(\S+)`, output())
	edited := strings.Replace(readFile(t, policy), "\nrules:\n", find("(?s)```yaml(\nrules:.*?)```", readme), 1)
	require.NoError(t, os.WriteFile(policy, []byte(edited), 0o600))
	require.Contains(t, shell(binary+" check --strict --config "+policy), "is valid")
	dbtest.Eventually(t, "the policy reloads", func() bool { return strings.Contains(output(), "big-refund") })
	big := find(pending, shell(strings.Replace(submit, "4900", "250000", 1)))
	chat.card(t, big, 1, "Approval needed: Refund 2,500.00 EUR", "0 of 2 approvals")
	sample := strings.Replace(submit, `"'$CHARGE'", "amount": 4900`, `"ch_test_failed"`, 1) // of docs/testing.md
	require.Contains(t, shell(strings.Replace(sample, "fields=id,", "fields=id,rule,", 1)), `"rule":"test-value-sent"`)
}
