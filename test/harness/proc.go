package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// These functions read /proc. They return zero where it does not exist, and for a process that has exited.

// Process is a running process, as /proc/PID/stat describes it.
type Process struct {
	PID, Parent int
	// CPU includes the time of the children that it has waited for.
	CPU time.Duration
}

// Stat describes one process.
func Stat(pid int) Process {
	raw, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	// The second field is the name in parentheses, which may contain anything. See proc(5).
	fields := strings.Fields(string(raw[strings.LastIndexByte(string(raw), ')')+1:]))
	if len(fields) < 15 || fields[0] == "Z" {
		return Process{}
	}
	p := Process{PID: pid}
	p.Parent, _ = strconv.Atoi(fields[1])
	for _, field := range fields[11:15] {
		ticks, _ := strconv.Atoi(field)
		p.CPU += time.Duration(ticks) * 10 * time.Millisecond
	}
	return p
}

// Family returns a process and its descendants.
func Family(pid int) (family []Process) {
	children := map[int][]Process{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if id, err := strconv.Atoi(entry.Name()); err == nil {
			if p := Stat(id); p.PID == pid {
				family = append(family, p)
			} else if p.PID != 0 {
				children[p.Parent] = append(children[p.Parent], p)
			}
		}
	}
	for i := 0; i < len(family); i++ {
		family = append(family, children[family[i].PID]...)
	}
	return family
}

// ResidentMiB returns the resident memory of a process.
func ResidentMiB(pid int) float64 { return statusMiB(pid, "VmRSS:") }

// PeakResidentMiB returns the highest resident memory that a process has had.
func PeakResidentMiB(pid int) float64 { return statusMiB(pid, "VmHWM:") }

func statusMiB(pid int, field string) float64 {
	raw, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, value, _ := strings.Cut(string(raw), field)
	var kib float64
	_, _ = fmt.Sscan(value, &kib)
	return kib / 1024
}

// PostmasterPID returns the process id of the embedded Postgres in dir.
func PostmasterPID(dir string) (pid int, err error) {
	files, _ := filepath.Glob(filepath.Join(dir, "pg*", "data", "postmaster.pid"))
	if len(files) != 1 {
		return 0, fmt.Errorf("found %d postmaster.pid files in %s, want 1", len(files), dir)
	}
	raw, err := os.ReadFile(files[0])
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscan(string(raw), &pid)
	return pid, err
}
