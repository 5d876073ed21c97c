// Package child runs a command on the user's behalf. It passes on signals and returns the exit status as a shell does.
package child

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
)

// The exit statuses that shells use.
const (
	notExecutable = 126
	notFound      = 127
	signalBase    = 128
)

// Run starts cmd and returns its exit status, which is 128+n if signal n ended it. Closing stop asks the command to
// terminate. An error means that the command did not start; the status is then that of [FailureStatus].
func Run(cmd *exec.Cmd, stop <-chan struct{}) (status int, err error) {
	signals := make(chan os.Signal, len(forwarded))
	for _, s := range forwarded {
		if !signal.Ignored(s) { // under nohup, the command must ignore it too
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)

	runtime.LockOSThread() // Linux sends the parent's death signal when this thread ends
	defer runtime.UnlockOSThread()
	prepare(cmd)
	if err := cmd.Start(); err != nil {
		return FailureStatus(err), err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // cmd.ProcessState has the outcome
	}()
	for {
		select {
		case s := <-signals:
			forward(cmd, s)
		case <-stop:
			terminate(cmd)
			stop = nil
		case <-exited:
			return exitStatus(cmd.ProcessState), nil
		}
	}
}

// FailureStatus returns the exit status for a command that cannot be started: 127 if it does not exist, otherwise 126.
func FailureStatus(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return notFound
	}
	return notExecutable
}

func exitStatus(state *os.ProcessState) int {
	if state == nil { // the wait itself failed
		return notExecutable
	}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return signalBase + int(status.Signal())
	}
	return state.ExitCode()
}
