//go:build unix

package chaos

import (
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const sigStop, sigCont = syscall.SIGSTOP, syscall.SIGCONT

// Monotonic reads CLOCK_MONOTONIC, which is one clock for all processes of a machine: no clock step makes or
// hides an overlap.
func Monotonic() (time.Duration, error) {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		return 0, fmt.Errorf("CLOCK_MONOTONIC: %w", err)
	}
	return time.Duration(ts.Nano()), nil
}

func signalGroup(group int, sig syscall.Signal) error { return syscall.Kill(-group, sig) }
