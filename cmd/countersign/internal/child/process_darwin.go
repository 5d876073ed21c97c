package child

import (
	"syscall"

	"golang.org/x/sys/unix"
)

const kernelEndsCommand = false

func endWithParent(*syscall.SysProcAttr) {}

// processes lists the live processes.
func processes() (out []process) {
	const zombie = 5 // SZOMB
	all, _ := unix.SysctlKinfoProcSlice("kern.proc.all")
	for _, p := range all {
		if p.Proc.P_stat != zombie {
			out = append(out, process{pid: int(p.Proc.P_pid), parent: int(p.Eproc.Ppid), group: int(p.Eproc.Pgid)})
		}
	}
	return out
}

// environment returns the arguments and variables with which a process started, or nil.
func environment(pid int) []byte {
	raw, _ := unix.SysctlRaw("kern.procargs2", pid)
	return raw
}
