//go:build unix

package supervise

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// This file lists and kills the processes of a job, for the watchdog and the supervisor alike. Processes may fork, exit
// and be reparented meanwhile, so every list may be out of date.

// process is a snapshot of a process.
type process struct {
	pid, parent, group int
	name               string // empty if /proc hides the process from this user
	began              uint64 // the start time in ticks since boot, which distinguishes processes with the same PID
	ignored            uint64 // a bit mask of ignored signals
	caught             uint64 // a bit mask of the signals that have a handler
	exiting            bool   // the process is exiting, so its children may already be reparented
	ended              bool   // the process is a zombie
	stopped            bool
}

func (p process) String() string {
	text := fmt.Sprintf("%s (pid %d", cmp.Or(p.name, "a hidden process"), p.pid)
	if user := userOf(p.pid); user != "" {
		text += ", owned by " + user
	}
	return text + ")"
}

func (p process) ignores(sig syscall.Signal) bool { return p.ignored>>(sig-1)&1 == 1 }

// handles reports whether p has replaced the default action of a signal.
func (p process) handles(sig syscall.Signal) bool { return (p.ignored|p.caught)>>(sig-1)&1 == 1 }

// signal sends signals to p, and never to a later process with the same PID. The caller must be the goroutine that reaps
// this process's children.
func (p process) signal(signals ...syscall.Signal) error {
	// A child keeps its PID until this process reaps it. Any other process needs a pidfd.
	send := func(sig syscall.Signal) error { return syscall.Kill(p.pid, sig) }
	if p.parent != os.Getpid() {
		pinned, err := pin(p)
		if err != nil {
			return err
		}
		defer pinned.close()
		send = pinned.signal
	}

	for _, sig := range signals {
		if err := send(sig); err != nil {
			return err
		}
	}
	return nil
}

// descendants returns the given children of root and their descendants, parents first and without zombies. Its cost does
// not depend on the number of other processes on the machine.
func descendants(root int, children []int) (all []process) {
	var walk func(parent int, children []int)
	walk = func(parent int, children []int) {
		for _, pid := range children {
			// The children are listed first. If pid then still has the expected parent, the list was not that of a
			// process that has reused the PID.
			next := childrenOf(pid)
			p, ok := processOf(pid)
			switch {
			case !ok && syscall.Kill(pid, 0) != syscall.ESRCH:
				// The process exists, but /proc hides it from this user.
				p = process{pid: pid, parent: parent}
				p.group, _ = syscall.Getpgid(pid)
			case !ok, p.ended, p.parent != parent && p.parent != root:
				// The process has exited, or its PID was reused. One that root has adopted meanwhile is still part of
				// the job.
				continue
			}

			all = append(all, p)
			walk(pid, next)
		}
	}

	walk(root, children)
	return all
}

// killTimeout is how long a killed process may take to disappear. One that is blocked on disk I/O takes longer.
const killTimeout = time.Second

// killAll kills the processes that scan returns, until scan reports that none is running. It returns the names of those
// that cannot be killed.
func killAll(scan func() (found []process, running bool)) (unkillable string) {
	// One pass is not enough, since a process may fork between the scan and its death.
	for end := time.Now().Add(killTimeout); ; <-time.After(time.Millisecond) {
		found, running := scan()
		if !running {
			return ""
		}

		refused := 0
		for _, p := range found {
			if err := p.signal(syscall.SIGKILL); err != nil && err != syscall.ESRCH { //nolint:errorlint // an Errno
				refused++
			}
		}

		// Waiting is useless if none of the remaining processes can be signalled, for example those of another user.
		allRefused := refused > 0 && refused == len(found)
		if allRefused || time.Now().After(end) {
			return list(found)
		}
	}
}

// list formats the remaining processes for a notice. An empty list means that the system hides them.
func list(left []process) string {
	const most = 5
	var names []string
	for _, p := range left[:min(most, len(left))] {
		names = append(names, p.String())
	}
	if more := len(left) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return cmp.Or(strings.Join(names, ", "), "processes that this system does not show")
}

// hasMembers reports whether a process group has members.
func hasMembers(group int) bool { return syscall.Kill(-group, 0) != syscall.ESRCH }

// unkillableWarning returns the warning about processes that keep running without the lock.
func unkillableWarning(names string) string {
	return "STILL RUNNING WITHOUT THE LOCK: " + names + ": this user may not kill it, or it is blocked on disk I/O. " +
		"Kill it by hand. If the command switches to another user, run redlock as that user: sudo redlock run …, not redlock run … sudo"
}
