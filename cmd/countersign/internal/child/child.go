// Package child runs a command on the user's behalf. It passes on signals and returns the exit status as a shell does.
package child

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"countersign/internal/concurrency/sleep"
)

// The exit statuses that shells use.
const (
	notExecutable = 126
	notFound      = 127
	signalBase    = 128
)

// Interrupted is the code with which [Exit] dies of SIGINT.
const Interrupted = -1

// A terminated command's other processes get lingerLimit to end.
const (
	lingerLimit = 30 * time.Second
	lingerPoll  = 100 * time.Millisecond
)

// Exit ends this process. After Ctrl-C, a shell ends its script only if the current step dies of the signal.
func Exit(code int) {
	if code == Interrupted {
		dieOfInterrupt()
		code = signalBase + int(syscall.SIGINT)
	}
	os.Exit(code)
}

// Result is how a command ended.
type Result struct {
	// Status is 128+n if signal n ended the command.
	Status int
	// Interrupted means that SIGINT ended it.
	Interrupted bool
	// Left are the processes that a terminated command has started, and that still run.
	Left []int
}

// Run runs cmd. Closing stop sends SIGTERM to the command and to the processes that it has started, and so does SIGTERM
// or the death of this process. An error means that the command did not start; the status is then that of [FailureStatus].
func Run(cmd *exec.Cmd, stop <-chan struct{}) (Result, error) {
	signals := make(chan os.Signal, len(forwarded))
	for _, s := range forwarded {
		if !signal.Ignored(s) { // under nohup, the command must ignore it too
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)

	runtime.LockOSThread() // Linux sends the parent's death signal when this thread ends
	defer runtime.UnlockOSThread()
	t, release, err := start(cmd)
	if err != nil {
		return Result{Status: FailureStatus(err)}, err
	}
	defer release()
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // cmd.ProcessState has the outcome
	}()
	for terminated := false; ; {
		select {
		case s := <-signals:
			if s != syscall.SIGTERM || runtime.GOOS == "windows" {
				t.forward(s)
				continue
			}
		case <-stop:
			stop = nil
		case <-exited:
			r := resultOf(cmd.ProcessState)
			if terminated {
				r.Left = t.await(signals)
			}
			return r, nil
		}
		t.terminate()
		terminated = true
	}
}

// await waits for the rest of a terminated tree, and returns what is left at the limit or at a signal.
func (t *tree) await(signals <-chan os.Signal) []int {
	left := t.remaining()
	for i := 0; len(left) > 0 && len(signals) == 0 && i < int(lingerLimit/lingerPoll); i++ {
		sleep.For(context.Background(), lingerPoll)
		left = t.remaining()
	}
	return left
}

// Resolve returns the command line to execute, or the reason why it cannot start. As in a shell, sh runs a script that
// has no #! line.
func Resolve(words []string) ([]string, error) {
	path, err := exec.LookPath(words[0])
	if err != nil || runtime.GOOS == "windows" {
		return words, err
	}
	head := readHead(path)
	line, _, _ := strings.Cut(head, "\n")
	rest, script := strings.CutPrefix(line, "#!")
	fields := strings.FieldsFunc(rest, func(r rune) bool { return r == ' ' || r == '\t' })
	switch {
	case script && len(fields) > 0:
		if _, err := os.Stat(fields[0]); err != nil {
			return nil, fmt.Errorf("%s needs the interpreter %q: %w", words[0], fields[0], errors.Unwrap(err))
		}
	case head != "" && !strings.Contains(head, "\x00"):
		return append([]string{"/bin/sh", path}, words[1:]...), nil
	}
	return words, nil
}

// readHead returns the start of a file, or "". A program can be executable without being readable.
func readHead(path string) string {
	file, err := os.Open(path) //nolint:gosec // the user's own command
	if err != nil {
		return ""
	}
	defer func() { _ = file.Close() }() // nothing was written
	head, _ := io.ReadAll(io.LimitReader(file, 512))
	return string(head)
}

// FailureStatus returns the exit status for a command that cannot be started: 127 if it does not exist, otherwise 126.
func FailureStatus(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return notFound
	}
	return notExecutable
}

func resultOf(state *os.ProcessState) Result {
	if state == nil { // the wait itself failed
		return Result{Status: notExecutable}
	}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return Result{Status: signalBase + int(status.Signal()), Interrupted: status.Signal() == syscall.SIGINT}
	}
	return Result{Status: state.ExitCode()}
}
