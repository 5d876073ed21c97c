//go:build !unix

package credexec

import "os/exec"

// inGroup does nothing: without process groups, only the program itself is killed.
func inGroup(*exec.Cmd) {}
