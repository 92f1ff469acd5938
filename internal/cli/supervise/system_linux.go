package supervise

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file has the system calls that only Linux offers. system_other.go has the substitutes for other Unix systems.

// now reads a clock that keeps running while the machine is suspended, and is the same for every process.
func now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		return time.Duration(time.Now().UnixNano())
	}
	return time.Duration(ts.Nano())
}

// becomeSubreaper makes this process the parent of its orphaned descendants.
func becomeSubreaper() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// dieWithParent makes the kernel kill the command when the thread that started it exits.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// dieWithParentFromNow does for the calling thread what dieWithParent does for a child.
func dieWithParentFromNow() { _ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(syscall.SIGKILL), 0, 0, 0) }

// platformSignals returns the Linux-only signals to forward. Go cannot catch SIGRTMIN, 34.
func platformSignals() []os.Signal {
	all := []os.Signal{syscall.SIGIO, syscall.SIGPWR}
	for s := syscall.Signal(35); s <= 64; s++ {
		all = append(all, s)
	}
	return all
}

// withoutSIGTTOU runs f on a thread that blocks SIGTTOU, so that the terminal does not stop this process.
func withoutSIGTTOU(_ chan<- os.Signal, f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	// A Sigset_t has 1024 bits, in words whose size depends on the architecture. Signal 1 is bit 0.
	set := &unix.Sigset_t{}
	old := &unix.Sigset_t{}
	bits := 1024 / len(set.Val)
	n := int(syscall.SIGTTOU) - 1
	set.Val[n/bits] |= 1 << (n % bits)

	if err := unix.PthreadSigmask(unix.SIG_BLOCK, set, old); err == nil {
		defer func() { _ = unix.PthreadSigmask(unix.SIG_SETMASK, old, nil) }()
	}
	f()
}

// ignoredByKernel returns a function that reports whether this process ignores a signal, according to /proc.
func ignoredByKernel() (has func(syscall.Signal) bool) {
	var bits uint64
	text, _ := os.ReadFile("/proc/self/status")
	if _, rest, ok := strings.Cut(string(text), "\nSigIgn:"); ok {
		line, _, _ := strings.Cut(rest, "\n")
		bits, _ = strconv.ParseUint(strings.TrimSpace(line), 16, 64)
	}
	return func(s syscall.Signal) bool { return bits>>(uint(s)-1)&1 == 1 } // signal 1 is bit 0
}

// awaitExit waits until a child has exited, without reaping it.
func awaitExit(pid int) {
	for unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR { // retry after a signal
	}
}

// hasStopped reports whether a signal has stopped a child. It needs no /proc.
func hasStopped(pid int) bool {
	var info unix.Siginfo
	return unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WNOHANG|unix.WNOWAIT, nil) == nil && info.Signo != 0
}
