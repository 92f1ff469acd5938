//go:build unix && !linux

package supervise

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

// This file replaces system_linux.go and tree_linux.go on other Unix systems. There the job is only the command's process
// group, and processes that leave it are not tracked. The command also survives if both the supervisor and the watchdog
// are killed.

func now() time.Duration { return time.Duration(time.Now().UnixNano()) }

func becomeSubreaper() {}

func awaitExit(int) {}

func dieWithParent(*syscall.SysProcAttr) {}

func dieWithParentFromNow() {}

func platformSignals() []os.Signal { return nil }

// withoutSIGTTOU runs f with SIGTTOU ignored. Afterwards the signal is delivered to back again, if back is not nil.
func withoutSIGTTOU(back chan<- os.Signal, f func()) {
	signal.Ignore(syscall.SIGTTOU)
	f()
	if back != nil {
		signal.Notify(back, syscall.SIGTTOU)
	}
}

func ignoredByKernel() func(syscall.Signal) bool {
	return func(syscall.Signal) bool { return false }
}

func treeVisible() bool { return false }

func childrenOf(int) []int { return nil }

func processOf(int) (process, bool) { return process{}, false }

func (process) isStarting() bool { return false }

func isAloneInGroup() bool { return false }

type pidfd struct{}

func pin(process) (pidfd, error) { return pidfd{}, syscall.ENOSYS }

func (pidfd) signal(syscall.Signal) error { return syscall.ENOSYS }

func (pidfd) close() {}

func userOf(int) string { return "" }

func hasStopped(int) bool { return false }
