package posix

import (
	"errors"
	"syscall"
)

// The signals that Windows lacks. No process can be sent them.
const (
	SIGSTOP syscall.Signal = -1 - iota
	SIGCONT
	SIGUSR1
	SIGUSR2
)

// Kill fails.
func Kill(int, syscall.Signal) error { return errors.ErrUnsupported }

// Mkfifo fails.
func Mkfifo(string, uint32) error { return errors.ErrUnsupported }

// OwnGroup returns the attributes of a process that leads a new process group.
func OwnGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
