//go:build unix

package child

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"countersign/internal/concurrency/sleep"
)

var forwarded = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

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
func (t *tree) forward(s os.Signal) {
	number, _ := s.(syscall.Signal)
	if t.ownGroup {
		_ = syscall.Kill(-t.root, number) // it fails only if the processes are gone
		return
	}
	if _, foreground := terminal(); !foreground || (number != syscall.SIGINT && number != syscall.SIGQUIT) {
		_ = syscall.Kill(t.root, number)
	}
}

// dieOfInterrupt returns only if SIGINT cannot end this process.
func dieOfInterrupt() {
	if os.Getpid() != 1 { // the kernel drops the signal for process 1, and Go then exits with 2
		signal.Reset(syscall.SIGINT)
		_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
		sleep.For(context.Background(), time.Second) // another thread may handle it
	}
}
