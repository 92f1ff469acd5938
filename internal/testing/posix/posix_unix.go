//go:build unix

package posix

import "syscall"

// The signals that Windows lacks.
const (
	SIGSTOP = syscall.SIGSTOP
	SIGCONT = syscall.SIGCONT
	SIGUSR1 = syscall.SIGUSR1
	SIGUSR2 = syscall.SIGUSR2
)

// Kill sends a signal to a process, or to a group if pid is negative.
func Kill(pid int, signal syscall.Signal) error { return syscall.Kill(pid, signal) }

// Mkfifo creates a named pipe.
func Mkfifo(path string, mode uint32) error { return syscall.Mkfifo(path, mode) }

// OwnGroup returns the attributes of a process that leads a new process group.
func OwnGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
