//go:build unix && !linux && !darwin

package child

import "syscall"

const kernelEndsCommand = false

func endWithParent(*syscall.SysProcAttr) {}

func processes() []process { return nil }

func environment(int) []byte { return nil }
