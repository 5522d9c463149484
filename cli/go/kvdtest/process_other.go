//go:build !linux

package kvdtest

import "syscall"

func killedWithParent() *syscall.SysProcAttr { return nil }
