//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"
)

// process is one of the system's, as far as it matters here.
type process struct {
	pid, parent, group int
	name               string
	began              uint64 // since the system's start, in its own unit
	ended              bool   // it only waits to be noticed by its parent
	stopped            bool
}

func (p process) String() string {
	text := fmt.Sprintf("%s (pid %d", p.name, p.pid)
	if user := userOf(p.pid); user != "" {
		text += ", of " + user
	}
	return text + ")"
}

// kin are the processes that descend from those that are picked, with these, as far as they
// have not ended.
func kin(all []process, pick func(process) bool) (out []process) {
	in := make(map[int]bool)
	for more := true; more; { // a child may stand before its parent
		more = false
		for _, p := range all {
			if !in[p.pid] && (in[p.parent] || pick(p)) {
				in[p.pid], more = true, true
			}
		}
	}
	for _, p := range all {
		if in[p.pid] && !p.ended {
			out = append(out, p)
		}
	}
	return out
}

// patience is how long a process that was killed may take to be gone. What waits for a disk
// takes longer.
const patience = time.Second

// hunt kills a process group and all that find finds, until nothing is left, or nothing but
// what cannot be killed: that it returns.
func hunt(group int, find func() []process) []process {
	if group > 1 {
		_ = syscall.Kill(-group, syscall.SIGKILL)
	}
	for end := time.Now().Add(patience); ; {
		left := find()
		refused := 0
		for _, p := range left {
			if errors.Is(syscall.Kill(p.pid, syscall.SIGKILL), syscall.EPERM) {
				refused++
			}
		}
		if refused == len(left) || time.Now().After(end) {
			return left
		}
		<-time.After(time.Millisecond)
	}
}

// ask sends a signal that asks for an end to a process group, and to those of the rest that have
// left it. It wakes who stands still, or they could not clean up.
func ask(sig syscall.Signal, group int, rest []process) {
	if group > 1 {
		_ = syscall.Kill(-group, sig)
		_ = syscall.Kill(-group, syscall.SIGCONT)
	}
	for _, p := range departed(rest, group) {
		_ = syscall.Kill(p.pid, sig)
		_ = syscall.Kill(p.pid, syscall.SIGCONT)
	}
}

// departed are the first of each line that has left its parent's process group: they do not
// hear what the group is told, and may pass on what they hear.
func departed(left []process, group int) (out []process) {
	groups := map[int]int{}
	for _, p := range left {
		groups[p.pid] = p.group
	}
	for _, p := range left {
		if of, known := groups[p.parent]; p.group != group && (!known || of != p.group) {
			out = append(out, p)
		}
	}
	return out
}

// list names processes for a notice.
func list(left []process) string {
	const most = 5
	var names []string
	for _, p := range left[:min(most, len(left))] {
		names = append(names, p.String())
	}
	if more := len(left) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// elsewhere are programs whose work is done by another machine or a service: ending them
// does not end it.
var elsewhere = []string{"ssh", "docker", "podman", "nerdctl", "kubectl", "systemd-run", "at", "batch"}
