package chaos

import (
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// ofItsOwn gives a client a session of its own, so that an interrupt from the terminal leaves the end of the run to the
// parent, and lets the kernel kill it when the parent dies: one that is stopped would never notice.
func ofItsOwn() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

// killSession kills a client with all that it has started, also in other process groups, as timeout(1) makes them.
func killSession(leader int) {
	_ = signalGroup(leader, syscall.SIGKILL)
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if session, err := unix.Getsid(pid); err != nil || session != leader {
			continue
		}
		if group, err := unix.Getpgid(pid); err == nil && group > 1 { // the group, since the process may have forked meanwhile
			_ = signalGroup(group, syscall.SIGKILL)
		}
	}
}
