package kvdtest

import "syscall"

// killedWithParent stops the member after a test's timeout or os.Exit, which run no cleanup.
func killedWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
