//go:build !unix

package mcpexpose

import "os/exec"

// Without process groups, only the program itself is killed. Its children see the end of their input.
func inGroup(*exec.Cmd) {}

func killGroup(*exec.Cmd) {}
