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

// process is one of the system's, as it was when it was read.
type process struct {
	pid, parent, group int
	name               string // empty if /proc hides the process from this user
	began              uint64 // in ticks since the boot: it tells the process from a later one with its number
	ignored            uint64 // signals, a bit each
	exiting            bool   // its children may have another parent already
	ended              bool   // it only waits to be reaped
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

// signal sends signals to p, and never to a later process with its number. The caller must be the one that reaps this
// process's children.
func (p process) signal(signals ...syscall.Signal) error {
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

// descendants returns some children of root, and all that descends from them and has not ended, parents first. Its cost does
// not depend on the other processes of the machine.
func descendants(root int, children []int) (all []process) {
	var walk func(parent int, children []int)
	walk = func(parent int, children []int) {
		for _, pid := range children {
			next := childrenOf(pid)
			p, ok := processOf(pid)
			switch {
			case !ok && syscall.Kill(pid, 0) != syscall.ESRCH:
				p = process{pid: pid, parent: parent}
				p.group, _ = syscall.Getpgid(pid)
			case !ok, p.ended, p.parent != parent && p.parent != root:
				continue
			}
			all = append(all, p)
			walk(pid, next)
		}
	}
	walk(root, children)
	return all
}

// killTimeout is how long a process that was killed may take to be gone. What waits for a disk
// takes longer.
const killTimeout = time.Second

// killAll kills what look finds until look says that nothing runs. It returns the names of what cannot be killed.
func killAll(scan func() (found []process, running bool)) (unkillable string) {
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
		if refused > 0 && refused == len(found) || time.Now().After(end) {
			return list(found)
		}
	}
}

// list names the processes that are left, for a notice. Where none was found, the system does not show them.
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

// unkillableWarning tells of processes that go on without the lock.
func unkillableWarning(names string) string {
	return "STILL RUNNING WITHOUT THE LOCK: " + names + ": this user may not kill it, or it is blocked on disk I/O. " +
		"Kill it by hand. If the command switches to another user, run redlock as that user: sudo redlock run …, not redlock run … sudo"
}
