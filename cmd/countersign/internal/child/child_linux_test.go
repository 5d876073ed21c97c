package child

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// TestMain lets the test binary be the parent, and a command that prints the signals that it gets.
func TestMain(m *testing.M) {
	switch os.Args[len(os.Args)-1] {
	case "parent":
		cmd := exec.CommandContext(context.Background(), os.Args[0], "command")
		cmd.Stdin, cmd.Stdout = os.Stdin, os.Stdout
		status, _ := Run(cmd, nil)
		os.Exit(status)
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
		status, err := Run(exec.CommandContext(t.Context(), "sh", "-c", script), nil)
		require.NoError(t, err)
		require.Equal(t, want, status, script)
	}
	for name, want := range map[string]int{"no-such-program": 127, "./no-such-file": 127, "./child.go": 126} {
		status, err := Run(exec.CommandContext(t.Context(), name), nil)
		require.Error(t, err)
		require.Equal(t, want, status, name)
	}
}

func TestStopTerminatesTheCommand(t *testing.T) {
	t.Parallel()
	stop := make(chan struct{})
	close(stop)
	status, err := Run(exec.CommandContext(t.Context(), "sleep", "3600"), stop)
	require.NoError(t, err)
	require.Equal(t, 143, status)
}

// startParent starts a parent in a new session, and waits until its command is ready. terminal may be nil.
func startParent(t *testing.T, terminal *os.File) (parent *exec.Cmd, next func() string) {
	t.Helper()
	parent = exec.CommandContext(t.Context(), os.Args[0], "parent")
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
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = keyboard.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	terminal, err := os.OpenFile("/dev/pts/"+strconv.Itoa(int(number)), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = terminal.Close() })

	parent, next := startParent(t, terminal)
	_, err = keyboard.WriteString("\x03")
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
