package child

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

var forwarded = []os.Signal{os.Interrupt, syscall.SIGTERM}

// tree is a command and the processes that it has started.
type tree struct{ root *os.Process }

func start(cmd *exec.Cmd) (t *tree, release func(), err error) {
	err = cmd.Start()
	return &tree{cmd.Process}, func() {}, err
}

// WatchIfAsked does nothing, because Windows has no watcher.
func WatchIfAsked() {}

// forward does nothing, because Windows sends a console's events to all of its processes.
func (*tree) forward(os.Signal) {}

// terminate kills the tree, because Windows has no signal that asks a process to end.
func (t *tree) terminate() {
	_ = exec.CommandContext(context.Background(), "taskkill", "/T", "/F", "/PID", strconv.Itoa(t.root.Pid)).Run() //nolint:gosec // a number
	_ = t.root.Kill()
}

func (*tree) remaining() []int { return nil }

func dieOfInterrupt() {}
