//go:build unix && !linux

package supervise

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

// This file is what other systems than Linux have in place of system_linux.go. There a command
// outlives a wrapper that is killed together with its watchdog, and what left the command's
// process group is not followed.

func now() time.Duration { return time.Duration(time.Now().UnixNano()) }

func sharedFile() (*os.File, error) {
	f, err := os.CreateTemp("", "redlock")
	if err == nil {
		_ = os.Remove(f.Name())
	}
	return f, err
}

func adopt() {}

func dieWithParent(*syscall.SysProcAttr) {}

func more() []os.Signal { return nil }

// withoutStop runs f while a terminal cannot stop this process; back hears of that again after it.
func withoutStop(back chan<- os.Signal, f func()) {
	signal.Ignore(syscall.SIGTTOU)
	f()
	if back != nil {
		signal.Notify(back, syscall.SIGTTOU)
	}
}

func ignoredByKernel() func(syscall.Signal) bool {
	return func(syscall.Signal) bool { return false }
}

func processes() []process { return nil }

func zombie(int) bool { return false }

func beganAt(int) uint64 { return 0 }

func marked(int, string) bool { return false }

func userOf(int) string { return "" }
