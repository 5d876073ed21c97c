package child

import "syscall"

// endWithParent has the kernel terminate the command if this process is killed.
func endWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGTERM }
