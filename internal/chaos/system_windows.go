package chaos

import (
	"errors"
	"syscall"
	"time"
)

// Windows has no such signals, and says so when they are sent.
const sigStop, sigCont = syscall.Signal(19), syscall.Signal(18)

var errNoClock = errors.New("chaos needs signals and a clock that Windows does not have; run it on Linux or macOS")

func Monotonic() (time.Duration, error) { return 0, errNoClock }

func ownProcessGroup() *syscall.SysProcAttr { return nil }

func signalGroup(int, syscall.Signal) error { return errNoClock }

func killDescendants([]string) {}
