//go:build unix && !linux

package supervise

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

// This file is what other systems than Linux have in place of system_linux.go and tree_linux.go. There the job is the
// command's process group: what has left that is not followed. And the command outlives a supervisor that is killed
// together with its watchdog.

func now() time.Duration { return time.Duration(time.Now().UnixNano()) }

func becomeSubreaper() {}

func awaitExit(int) {}

func dieWithParent(*syscall.SysProcAttr) {}

func platformSignals() []os.Signal { return nil }

// withoutSIGTTOU runs f while a terminal cannot stop this process; back hears of that again after it.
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

type pidfd struct{}

func pin(process) (pidfd, error) { return pidfd{}, syscall.ENOSYS }

func (pidfd) signal(syscall.Signal) error { return syscall.ENOSYS }

func (pidfd) close() {}

func userOf(int) string { return "" }

func hasStopped(int) bool { return false }
