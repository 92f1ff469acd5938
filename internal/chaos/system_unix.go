//go:build unix

package chaos

import "syscall"

const sigStop, sigCont = syscall.SIGSTOP, syscall.SIGCONT

func signalGroup(group int, sig syscall.Signal) error { return syscall.Kill(-group, sig) }
