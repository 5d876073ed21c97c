package cli

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
)

func TestE2EHangupCancelsTheTicketUnlessItIsIgnored(t *testing.T) {
	t.Parallel()
	o, program := openOffice(t), binary(t, "")
	for _, underNohup := range []bool{false, true} {
		id := o.open(t, "/a")
		args := []string{program, "wait", id, "--cancel-on-interrupt"}
		if underNohup {
			args = append([]string{"nohup"}, append(args, "--timeout", "3s")...)
		} else { // this test may itself run under nohup
			args = append([]string{"env", "--default-signal=HUP"}, args...)
		}
		wait, output := exec.CommandContext(t.Context(), args[0], args[1:]...), &buffer{} //nolint:gosec // the test has built it
		wait.Stdout, wait.Stderr = output, output
		for name, value := range o.as("bot") {
			wait.Env = append(wait.Env, name+"="+value)
		}
		require.NoError(t, wait.Start())
		dbtest.Eventually(t, "the command waits", func() bool { return strings.Contains(output.String(), "submitted the call") })
		require.NoError(t, wait.Process.Signal(syscall.SIGHUP))
		require.Error(t, wait.Wait())
		require.Equal(t, map[bool]int{false: exitEnded, true: exitNotDone}[underNohup], wait.ProcessState.ExitCode(), output)
		state := document(t, o.run(t, "bot", "tickets", id, "--json").stdout.String())["state"]
		require.Equal(t, map[bool]string{false: "cancelled", true: "pending"}[underNohup], state)
	}
}
