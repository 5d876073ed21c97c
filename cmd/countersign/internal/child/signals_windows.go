package child

import (
	"os"
	"os/exec"
	"syscall"
)

var forwarded = []os.Signal{os.Interrupt, syscall.SIGTERM}

func prepare(*exec.Cmd) {}

// forward does nothing, because Windows sends a console's events to all of its processes.
func forward(*exec.Cmd, os.Signal) {}

// terminate kills the command, because Windows has no signal that asks one process to end.
func terminate(cmd *exec.Cmd) { _ = cmd.Process.Kill() }
