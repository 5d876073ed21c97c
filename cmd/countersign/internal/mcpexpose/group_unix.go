//go:build unix

package mcpexpose

import (
	"os/exec"
	"syscall"
)

// inGroup runs a program in its own process group, because launchers such as npx start the server as their child.
func inGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

// killGroup ends a program and the processes that it started. It fails only if they are gone.
func killGroup(cmd *exec.Cmd) { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
