//go:build unix

package child

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

const (
	// markVariable has a random value that the command's processes inherit. It finds those whose parent has exited.
	markVariable = "COUNTERSIGN_RUN_MARK"
	// watchVariable turns this program into a watcher. Its value is the mark.
	watchVariable = "COUNTERSIGN_RUN_WATCH"
)

type process struct{ pid, parent, group int }

// tree is a command and the processes that it has started. A process group is not enough to find them: on a terminal
// the command shares ours, and programs such as timeout make their own.
type tree struct {
	mark string
	// root is the command's process. It leads a process group if ownGroup is set.
	root     int
	ownGroup bool
	// told has the processes that were sent SIGTERM.
	told map[int]bool
}

// start starts the command, and a watcher that terminates its tree if this process dies before it calls release.
func start(cmd *exec.Cmd) (t *tree, release func(), err error) {
	// On a terminal the command shares our process group, so that prompts and job control work. Elsewhere it gets its own:
	// a signal to our group then reaches it once, and so does a signal to this process.
	attached, _ := terminal()
	t = &tree{mark: rand.Text(), ownGroup: !attached, told: map[int]bool{}}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: t.ownGroup}
	endWithParent(cmd.SysProcAttr)
	cmd.Env = append(cmd.Environ(), markVariable+"="+t.mark)
	watcher, release := startWatcher(t.mark)
	if err := cmd.Start(); err != nil {
		release()
		return nil, nil, err
	}
	t.root = cmd.Process.Pid
	_, _ = fmt.Fprintln(watcher, t.root, t.ownGroup) // the command also runs without a watcher
	return t, release, nil
}

// startWatcher returns the input of a new watcher, which acts when that input ends.
func startWatcher(mark string) (input io.Writer, release func()) {
	self, _ := os.Executable() // Start fails for ""

	cmd := exec.CommandContext(context.Background(), self) //nolint:gosec // this program
	cmd.Env, cmd.SysProcAttr = []string{watchVariable + "=" + mark}, &syscall.SysProcAttr{Setsid: true}
	input, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return io.Discard, func() {}
	}
	return input, func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the kill
	}
}

// WatchIfAsked turns this process into a watcher if [Run] has started it as one, and then does not return. Call it first
// in main and in TestMain.
func WatchIfAsked() {
	t := &tree{mark: os.Getenv(watchVariable), told: map[int]bool{}}
	if t.mark == "" {
		return
	}
	_, _ = fmt.Fscanln(os.Stdin, &t.root, &t.ownGroup) // the mark is enough
	_, _ = io.Copy(io.Discard, os.Stdin)
	t.told[t.root] = kernelEndsCommand
	t.tell(t.members())
	t.await(nil)
	os.Exit(0)
}

// members lists the live processes of the tree, parents before their children.
func (t *tree) members() (out []process) {
	all, mark := processes(), []byte(markVariable+"="+t.mark)
	belongs := map[int]bool{}
	for _, p := range all {
		belongs[p.pid] = t.root > 0 && p.pid == t.root || t.told[p.pid] || t.ownGroup && p.group == t.root || bytes.Contains(environment(p.pid), mark)
	}
	add := func(wanted func(process) bool) {
		all = slices.DeleteFunc(all, func(p process) bool {
			if wanted(p) {
				out = append(out, p)
				return true
			}
			return false
		})
	}
	add(func(p process) bool { return belongs[p.pid] && !belongs[p.parent] })
	for i := 0; i < len(out); i++ { //nolint:intrange // out grows
		add(func(p process) bool { return p.parent == out[i].pid })
	}
	return out
}

// tell sends SIGTERM to each process once. Many programs take a second one as an order to stop without cleaning up.
func (t *tree) tell(list []process) {
	for _, p := range list {
		if !t.told[p.pid] {
			t.told[p.pid] = true
			_ = syscall.Kill(p.pid, syscall.SIGTERM) // the process is gone, or belongs to another user
		}
	}
}

// terminate sends SIGTERM to the whole tree. A script gets it before its current step, so it does not start the next.
func (t *tree) terminate() {
	members, target := t.members(), t.root
	if t.ownGroup {
		target = -t.root
	}
	_ = syscall.Kill(target, syscall.SIGTERM) // it fails only if the processes are gone
	for _, p := range members {
		t.told[p.pid] = p.pid == t.root || t.ownGroup && p.group == t.root
	}
	t.tell(members)
}

// remaining returns the processes that are left after [tree.terminate], and terminates those that started too late for
// that. It spares new processes whose parent is still there, because that parent is cleaning up.
func (t *tree) remaining() (pids []int) {
	for _, p := range t.members() {
		if !slices.Contains(pids, p.parent) {
			t.tell([]process{p})
		}
		pids = append(pids, p.pid)
	}
	return pids
}
