package child

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"syscall"
)

// kernelEndsCommand means that [endWithParent] works.
const kernelEndsCommand = true

// endWithParent has the kernel terminate the command if this process is killed, even together with its watcher.
func endWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGTERM }

// processes lists the live processes. It leaves out those that it cannot read.
func processes() (out []process) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
		p, state := process{pid: pid}, ""
		// The program's name comes before these fields, and may contain anything.
		if _, err := fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &p.parent, &p.group); err == nil && state != "Z" {
			out = append(out, p)
		}
	}
	return out
}

// environment returns the variables with which a process started, or nil.
func environment(pid int) []byte {
	raw, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	return raw
}
