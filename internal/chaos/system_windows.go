package chaos

import (
	"errors"
	"syscall"
)

// Windows has no such signals, and says so when they are sent.
const sigStop, sigCont = syscall.Signal(19), syscall.Signal(18)

func ownProcessGroup() *syscall.SysProcAttr { return nil }

func signalGroup(int, syscall.Signal) error { return errors.ErrUnsupported }

func killDescendants([]string) {}
