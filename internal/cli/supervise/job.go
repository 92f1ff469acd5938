//go:build unix

package supervise

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// reach says whether daemons are meant, too. A daemon is an orphan in a session of its own, with all below it. Others may
// share it, as they do a tmux server, so a signal leaves it alone while the lease stands.
type reach bool

const (
	butDaemons  reach = false
	withDaemons reach = true
)

// elsewhere are programs whose work is done by another machine or a service: ending them
// does not end it.
var elsewhere = []string{"ssh", "docker", "podman", "nerdctl", "kubectl", "systemd-run", "at", "batch"}

// job is the tree of processes below the watchdog, as the watchdog sees it. Only one goroutine may use it: a child stays
// pinned until that one reaps it.
type job struct {
	command int                    // the first process; 0 once it is reaped
	status  syscall.WaitStatus     // how that ended
	group   int                    // its process group, when it was last looked at
	told    map[int]syscall.Signal // the process groups that were asked to end, and by which signal
	away    []string               // the programs among them whose work is done elsewhere

	childless bool // at the last reaping
}

// startJob starts a command in the process group of this process, which then steps out of that group. The group keeps the
// watchdog's number, so no other can get it; the command leads no group, so it may call setsid(2); and what is sent to the
// group, be it STOP or KILL, does not hit the watchdog.
func startJob(l *launch, tty int) (*job, error) {
	// A process can only move to a group that exists, and its own number is taken. A child founds one, and never runs.
	founder, err := syscall.ForkExec(l.Self, []string{watchdogName, "--version"}, &syscall.ProcAttr{Env: os.Environ(), Sys: &syscall.SysProcAttr{Setpgid: true}})
	if err != nil {
		return nil, err
	}
	_ = syscall.Kill(founder, syscall.SIGSTOP)
	defer func() {
		_ = syscall.Kill(founder, syscall.SIGKILL)
		_, _ = wait(founder, 0)
	}()
	sys := &syscall.SysProcAttr{Setpgid: true, Pgid: os.Getpid(), Foreground: l.Front && tty >= 0, Ctty: tty}
	dieWithParent(sys)
	pid, err := execute(l.Path, l.Argv, l.Env, sys)
	if err != nil {
		return nil, err
	}
	_ = syscall.Setpgid(0, founder) // it cannot fail: the group is of this session, and has a member
	return &job{command: pid, group: os.Getpid(), told: map[int]syscall.Signal{}}, nil
}

// child is a child that has ended or stopped; pid is 0 if none has.
type child struct {
	pid    int
	status syscall.WaitStatus
}

// wait is wait4(2).
func wait(pid, options int) (c child, err error) {
	for err = syscall.EINTR; err == syscall.EINTR; {
		c.pid, err = syscall.Wait4(pid, &c.status, options, nil)
	}
	c.pid = max(c.pid, 0)
	return c, err
}

// reap takes notice of the children that have ended. It returns the signal that has stopped the command, if one has.
func (j *job) reap() (stopped syscall.Signal) {
	for {
		c, err := wait(-1, syscall.WNOHANG|syscall.WUNTRACED)
		switch {
		case c.pid == 0:
			j.childless = err != nil
			return stopped
		case c.pid != j.command:
		case c.status.Stopped():
			stopped = c.status.StopSignal()
		default:
			j.command, j.status = 0, c.status
		}
	}
}

// follow notes the command's process group, and reports whether that has changed: timeout(1) and shells found their own.
func (j *job) follow() (moved bool) {
	if j.command == 0 {
		return false
	}
	group, err := syscall.Getpgid(j.command)
	if moved = err == nil && group != j.group; moved {
		j.group = group
	}
	return moved
}

// groups returns the job's process groups whose numbers are pinned.
func (j *job) groups() []int {
	if j.command == 0 {
		return []int{os.Getpid()}
	}
	return []int{os.Getpid(), j.command}
}

// children returns the watchdog's children. One that was asked to end is no daemon, even if that has made it an orphan.
func (j *job) children(r reach) []int {
	ours, _ := unix.Getsid(0)
	return slices.DeleteFunc(childrenOf(os.Getpid()), func(pid int) bool {
		session, _ := unix.Getsid(pid)
		group, _ := syscall.Getpgid(pid)
		return r == butDaemons && pid != j.command && session != ours && j.told[group] == 0
	})
}

func (j *job) processes(r reach) []process { return descendants(os.Getpid(), j.children(r)) }

func (j *job) names(r reach) string { return list(j.processes(r)) }

// running reports whether a process of the job has not been reaped.
func (j *job) running(r reach) bool {
	switch {
	case j.command != 0, r == withDaemons && !j.childless:
		return true
	case treeVisible():
		return len(j.children(r)) > 0
	}
	return hasMembers(os.Getpid())
}

// signal sends a signal to the command's process group.
func (j *job) signal(sig syscall.Signal) {
	for _, group := range j.groups() {
		_ = syscall.Kill(-group, sig)
	}
}

// terminate sends a signal that asks for an end to every process. It wakes those that are stopped, or they could not clean up.
func (j *job) terminate(sig syscall.Signal, r reach) {
	all := j.processes(r) // first, since the tree changes with the signal
	j.signal(sig)
	for _, group := range j.groups() {
		j.told[group] = sig
	}
	for _, p := range all {
		if j.note(sig, p); !slices.Contains(j.groups(), p.group) {
			_ = p.signal(sig, syscall.SIGCONT)
		}
	}
	j.signal(syscall.SIGCONT)
}

// assume notes that every process has had a signal from somebody else.
func (j *job) assume(sig syscall.Signal) {
	j.told[os.Getpid()] = sig
	for _, p := range j.processes(withDaemons) {
		j.note(sig, p)
	}
}

func (j *job) note(sig syscall.Signal, p process) {
	j.told[p.group] = sig
	if slices.Contains(elsewhere, p.name) && !slices.Contains(j.away, p.name) {
		j.away = append(j.away, p.name)
	}
}

// terminateRest sends TERM to the processes that have not been asked to end yet: many take a second signal for "at once". HUP
// does not count, since it may mean "reload", nor does a signal that the process ignores, as a script's `&` does INT.
func (j *job) terminateRest(r reach) {
	asked := func(p process) bool {
		sig := j.told[p.group]
		return sig != 0 && sig != syscall.SIGHUP && !p.ignores(sig)
	}
	if !treeVisible() && j.told[os.Getpid()] != syscall.SIGTERM {
		j.terminate(syscall.SIGTERM, r)
	}
	for _, p := range slices.DeleteFunc(j.processes(r), asked) {
		j.note(syscall.SIGTERM, p)
		_ = p.signal(syscall.SIGTERM, syscall.SIGCONT)
	}
}

// kill kills every process, and returns the names of those that cannot be killed.
func (j *job) kill(r reach) (unkillable string) {
	j.signal(syscall.SIGKILL)
	return killAll(func() ([]process, bool) {
		j.reap()
		all := j.processes(r)
		for _, p := range all {
			j.note(syscall.SIGKILL, p) // or it would pass for a daemon once its parent is dead
		}
		return all, j.running(r)
	})
}

// outcome completes what the guard knows.
func (j *job) outcome(o Outcome) *Outcome {
	o.Status, o.Elsewhere = cmp.Or(j.status, o.Status), strings.Join(j.away, ", ")
	return &o
}
