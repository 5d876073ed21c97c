//go:build unix

package child

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

var forwarded = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// prepare chooses the command's process group. On a terminal the command shares ours, so that prompts and job control
// work. Elsewhere it gets its own: a signal to our group then reaches it once, and so does a signal to this process.
func prepare(cmd *exec.Cmd) {
	attached, _ := terminal()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !attached}
	endWithParent(cmd.SysProcAttr)
}

// terminal reports whether this process has a controlling terminal, and whether it is in the foreground there.
func terminal() (attached, foreground bool) {
	fd, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, false
	}
	defer func() { _ = unix.Close(fd) }() // nothing was written
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return true, err == nil && group == syscall.Getpgrp()
}

// forward passes a signal on, unless the terminal has already sent it to the whole group. Many programs take a second
// Ctrl-C as an order to stop without cleaning up.
func forward(cmd *exec.Cmd, s os.Signal) {
	number, _ := s.(syscall.Signal)
	if cmd.SysProcAttr.Setpgid {
		_ = syscall.Kill(-cmd.Process.Pid, number) // it fails only if the processes are gone
		return
	}
	if _, foreground := terminal(); !foreground || (number != syscall.SIGINT && number != syscall.SIGQUIT) {
		_ = cmd.Process.Signal(s)
	}
}

func terminate(cmd *exec.Cmd) { forward(cmd, syscall.SIGTERM) }
