package child

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/pty"
)

// TestMain lets the test binary be the parent, and a command that prints the signals that it gets.
func TestMain(m *testing.M) {
	WatchIfAsked()
	switch os.Args[len(os.Args)-1] {
	case "parent":
		cmd := exec.CommandContext(context.Background(), os.Args[0], "command") //nolint:gosec // a command of the test
		if len(os.Args) > 2 {
			cmd = exec.CommandContext(context.Background(), "sh", "-c", os.Args[1], os.Args[0]) //nolint:gosec // a command of the test
		}
		cmd.Stdin, cmd.Stdout = os.Stdin, os.Stdout
		r, _ := Run(cmd, nil)
		if r.Interrupted {
			Exit(Interrupted)
		}
		Exit(r.Status)
	case "command":
		signals := make(chan os.Signal, 8)
		signal.Notify(signals, forwarded...)
		fmt.Println("ready")
		for s := range signals {
			if fmt.Println("got", s); s == syscall.SIGTERM {
				os.Exit(42)
			}
		}
	}
	os.Exit(m.Run())
}

func TestRunReturnsTheExitStatus(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]int{"exit 0": 0, "exit 3": 3, "exit 255": 255, "kill -KILL $$": 137, "kill -TERM $$": 143} {
		r, err := Run(exec.CommandContext(t.Context(), "sh", "-c", script), nil) //nolint:gosec // a command of the test
		require.NoError(t, err)
		require.Equal(t, want, r.Status, script)
	}
	for name, want := range map[string]int{"no-such-program": 127, "./no-such-file": 127, "./child.go": 126} {
		r, err := Run(exec.CommandContext(t.Context(), name), nil) //nolint:gosec // a command of the test
		require.Error(t, err)
		require.Equal(t, want, r.Status, name)
	}
}

func TestStopTerminatesTheCommand(t *testing.T) {
	t.Parallel()
	stop := make(chan struct{})
	close(stop)
	r, err := Run(exec.CommandContext(t.Context(), "sleep", "3600"), stop)
	require.NoError(t, err)
	require.Equal(t, 143, r.Status)
}

// startParent starts a parent in a new session, and waits until its command is ready. terminal may be nil.
// A script replaces the command, which it can start as "$0" command.
func startParent(t *testing.T, terminal *os.File, script ...string) (parent *exec.Cmd, next func() string) {
	t.Helper()
	parent = exec.CommandContext(t.Context(), os.Args[0], append(script, "parent")...) //nolint:gosec // a command of the test
	parent.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if terminal != nil {
		parent.Stdin, parent.SysProcAttr.Setctty = terminal, true
	}
	stdout, err := parent.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, parent.Start())
	lines := bufio.NewScanner(stdout)
	next = func() string {
		lines.Scan()
		return lines.Text()
	}
	require.Equal(t, "ready", next())
	return parent, next
}

// requireNoMoreSignals ends the command. A signal that was sent twice would arrive first, because its number is lower.
func requireNoMoreSignals(t *testing.T, parent *exec.Cmd, next func() string) {
	t.Helper()
	require.NoError(t, parent.Process.Signal(syscall.SIGTERM))
	require.Equal(t, "got terminated", next())
	require.EqualError(t, parent.Wait(), "exit status 42")
}

func TestEachSignalArrivesOnceWithoutATerminal(t *testing.T) {
	t.Parallel()
	parent, next := startParent(t, nil)
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1} {
		if signal.Ignored(s) { // the tests run under nohup, or in the background
			continue
		}
		for _, target := range []int{parent.Process.Pid, -parent.Process.Pid} {
			require.NoError(t, syscall.Kill(target, s))
			require.Equal(t, "got "+s.String(), next())
		}
	}
	requireNoMoreSignals(t, parent, next)
}

func TestCtrlCArrivesOnceOnATerminal(t *testing.T) {
	t.Parallel()
	keyboard, terminal := pty.Open(t)
	parent, next := startParent(t, terminal)
	_, err := keyboard.WriteString("\x03")
	require.NoError(t, err)
	require.Equal(t, "got interrupt", next())
	// The kernel may merge two signals that arrive together, so the parent also gets one alone.
	require.NoError(t, parent.Process.Signal(syscall.SIGINT))
	requireNoMoreSignals(t, parent, next)
}

func TestTheCommandEndsIfItsParentIsKilled(t *testing.T) {
	t.Parallel()
	parent, next := startParent(t, nil)
	require.NoError(t, parent.Process.Kill())
	require.Equal(t, "got terminated", next())
	require.Error(t, parent.Wait())
}

func TestTheCommandsChildrenEndWithIt(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"a step":     `"$0" command; echo next step`,
		"a session":  `setsid "$0" command; echo next step`,
		"an orphan":  `("$0" command &); sleep 3600`,
		"a pipeline": `sleep 3600 | sh -c '"$0" command; echo next step' "$0"`,
	} {
		for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			for _, onTerminal := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/terminal=%t", name, s, onTerminal), func(t *testing.T) {
					t.Parallel()
					var terminal *os.File
					if onTerminal {
						_, terminal = pty.Open(t)
					}
					// The parent leads its session, so its death also hangs up the terminal.
					parent, next := startParent(t, terminal, "trap '' HUP; "+script)
					require.NoError(t, parent.Process.Signal(s))
					var lines []string
					for line := next(); line != ""; line = next() { // until the last process has closed the pipe
						if line != "got hangup" {
							lines = append(lines, line)
						}
					}
					require.Equal(t, []string{"got terminated"}, lines)
					require.Error(t, parent.Wait())
				})
			}
		}
	}
}

func TestRunWaitsForChildrenThatCleanUp(t *testing.T) {
	t.Parallel()
	trace := filepath.Join(t.TempDir(), "clean")
	parent, _ := startParent(t, nil, `(trap 'sleep 0.3 && touch "`+trace+`"; exit' TERM; echo ready; while :; do sleep 1; done); echo next step`)
	require.NoError(t, parent.Process.Signal(syscall.SIGTERM))
	require.EqualError(t, parent.Wait(), "exit status 143")
	require.FileExists(t, trace)
}

func TestTheParentDiesOfCtrlCIfItsCommandDoes(t *testing.T) {
	t.Parallel()
	if signal.Ignored(syscall.SIGINT) {
		t.Skip("the tests run in the background, so their children ignore SIGINT")
	}
	keyboard, terminal := pty.Open(t)
	parent, _ := startParent(t, terminal, `echo ready; read -r line`)
	_, err := keyboard.WriteString("\x03")
	require.NoError(t, err)
	require.EqualError(t, parent.Wait(), "signal: interrupt")
}

func TestResolveReadsAScriptsFirstLine(t *testing.T) {
	t.Parallel()
	resolve := func(text string) (string, []string, error) {
		path := filepath.Join(t.TempDir(), "script")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o700)) //nolint:gosec // it must be executable
		words, err := Resolve([]string{path, "a"})
		return path, words, err
	}
	for _, text := range []string{"#!/bin/sh\n", "#! /bin/sh -e\n", "\x7fELF\x02\x00"} {
		path, words, err := resolve(text)
		require.NoError(t, err)
		require.Equal(t, []string{path, "a"}, words)
	}
	path, words, err := resolve("echo hello\n")
	require.NoError(t, err)
	require.Equal(t, []string{"/bin/sh", path, "a"}, words)
	for _, text := range []string{"#!/bin/nope\n", "#!/bin/sh\r\n"} {
		_, _, err := resolve(text)
		require.ErrorContains(t, err, "needs the interpreter")
		require.Equal(t, 127, FailureStatus(err))
	}
}
