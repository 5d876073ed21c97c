//go:build unix

package credexec

import (
	"os/exec"
	"syscall"
)

// inGroup runs a program in its own process group, which is killed as a whole at the deadline.
func inGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
