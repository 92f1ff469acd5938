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

// reach says whether an operation includes daemons. A daemon is an orphan in its own session, with its descendants. Other
// programs may share a daemon, such as a tmux server, so forwarded signals spare it while the lease is valid.
type reach bool

const (
	butDaemons  reach = false
	withDaemons reach = true
)

// elsewhere lists programs whose work runs on another machine or in a service, and continues when they are killed.
var elsewhere = []string{"ssh", "docker", "podman", "nerdctl", "kubectl", "systemd-run", "at", "batch"}

// job is the watchdog's view of the processes below it. Only one goroutine may use a job, so that a child stays pinned
// until that goroutine reaps it.
type job struct {
	command        int                    // the command's PID; 0 once it is reaped
	status         syscall.WaitStatus     // the command's status, once it is reaped
	group          int                    // the command's process group at the last poll
	signalled      map[int]syscall.Signal // the process groups that are to terminate, each with its signal; 0 if it got none
	claimed        []process              // the processes at the last request that the command terminate; nil before one
	namesElsewhere []string               // the signalled programs that are listed in elsewhere
	starting       []process              // the processes that got a stop signal for a handler that may not be their own

	childless bool // the last reap found no children
}

// startJob starts a command in the watchdog's process group, and then moves the watchdog out of that group. This has
// three effects. The group's ID is the watchdog's PID, so it cannot be reused. The command is not a group leader, so it
// may call setsid(2). And signals to the group, even SIGSTOP and SIGKILL, do not hit the watchdog.
func startJob(l *launch, tty int) (*job, error) {
	// A process can only join an existing group, and the group with our own PID is taken. So create one with a dummy child.
	dummy, err := syscall.ForkExec(l.Self, []string{watchdogName, "--version"}, &syscall.ProcAttr{Env: os.Environ(), Sys: &syscall.SysProcAttr{Setpgid: true}})
	if err != nil {
		return nil, err
	}
	// The dummy has no work to do. It only has to exist until the watchdog has joined its group.
	_ = syscall.Kill(dummy, syscall.SIGSTOP)
	defer func() {
		_ = syscall.Kill(dummy, syscall.SIGKILL)
		_, _ = wait(dummy, 0)
	}()

	sys := &syscall.SysProcAttr{Setpgid: true, Pgid: os.Getpid(), Foreground: l.Front && tty >= 0, Ctty: tty}
	dieWithParent(sys)
	var pid int
	if len(l.PIDVariables) > 0 {
		pid, err = executeThroughStarter(l, sys)
	} else {
		pid, err = execute(l.Path, l.Argv, l.Env, sys)
	}
	if err != nil {
		return nil, err
	}

	_ = syscall.Setpgid(0, dummy) // cannot fail: the group is in this session, and has a member
	return &job{command: pid, group: os.Getpid(), signalled: map[int]syscall.Signal{}}, nil
}

// child is a child that has exited or stopped; pid is 0 if there is none.
type child struct {
	pid    int
	status syscall.WaitStatus
}

// wait calls wait4(2), and retries after EINTR.
func wait(pid, options int) (c child, err error) {
	for err = syscall.EINTR; err == syscall.EINTR; {
		c.pid, err = syscall.Wait4(pid, &c.status, options, nil)
	}
	c.pid = max(c.pid, 0) // wait4 returns -1 with an error
	return c, err
}

// reap reaps the children that have exited. It returns the signal that stopped the command, or 0.
func (j *job) reap() (stopped syscall.Signal) {
	for {
		c, err := wait(-1, syscall.WNOHANG|syscall.WUNTRACED)
		switch {
		case c.pid == 0:
			j.childless = err != nil // the error is ECHILD
			return stopped
		case c.pid != j.command: // an adopted orphan, whose status does not matter
		case c.status.Stopped():
			stopped = c.status.StopSignal()
		default:
			j.command = 0
			j.status = c.status
		}
	}
}

// updateGroup updates j.group, and reports whether it changed. timeout(1) and shells create their own process groups.
func (j *job) updateGroup() (moved bool) {
	if j.command == 0 {
		return false
	}

	group, err := syscall.Getpgid(j.command)
	moved = err == nil && group != j.group
	if moved {
		j.group = group
	}
	return moved
}

// groups returns the job's process groups whose IDs are pinned: the one in which the command started, and the one that
// it may have created. The latter has the command's PID, which may be reused once the command is reaped.
func (j *job) groups() []int {
	if j.command == 0 {
		return []int{os.Getpid()}
	}
	return []int{os.Getpid(), j.command}
}

// children returns the watchdog's children. A child that is to terminate does not count as a daemon, even if the signal
// has orphaned it.
func (j *job) children(r reach) []int {
	ours, _ := unix.Getsid(0)
	return slices.DeleteFunc(childrenOf(os.Getpid()), func(pid int) bool {
		session, _ := unix.Getsid(pid)
		group, _ := syscall.Getpgid(pid)
		_, isToTerminate := j.signalled[group]
		isDaemon := pid != j.command && session != ours && !isToTerminate
		return r == butDaemons && isDaemon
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

	// Without /proc, only the group in which the command started can be checked.
	return hasMembers(os.Getpid())
}

// signal sends a signal to the command's process group.
func (j *job) signal(sig syscall.Signal) {
	if sig == syscall.SIGSTOP || isStop(sig) {
		j.starting = nil // this stop is meant for them too, and the lease may not be renewed during it
	}

	for _, group := range j.groups() {
		_ = syscall.Kill(-group, sig)
	}
}

// signalCommand sends a signal to the command alone, which must not have been reaped. A termination signal is followed by
// SIGCONT, as in terminate.
func (j *job) signalCommand(sig syscall.Signal) {
	if !IsTermination(sig) {
		_ = syscall.Kill(j.command, sig)
		return
	}

	j.claimWorkers(sig)
	_ = syscall.Kill(j.command, sig)
	_ = syscall.Kill(j.command, syscall.SIGCONT)
}

// interrupt sends a termination signal to the command's process group, as a terminal does, followed by SIGCONT.
func (j *job) interrupt(sig syscall.Signal) {
	j.claimWorkers(sig)
	j.signal(sig)
	for _, group := range j.groups() {
		j.signalled[group] = sig
	}
	j.signal(syscall.SIGCONT)
}

// claimWorkers records that the command's descendants are to terminate with it. A worker in a session of its own would
// otherwise pass for a daemon once the command has exited, and run on without the lock.
func (j *job) claimWorkers(sig syscall.Signal) {
	if sig != syscall.SIGHUP { // it may mean "reload", after which new processes are workers too
		j.claimed = j.processes(withDaemons)
	}

	for _, p := range j.processes(butDaemons) {
		if _, isKnown := j.signalled[p.group]; !isKnown {
			j.signalled[p.group] = 0
		}
	}
}

// isCleanUp reports whether a process was started after the command was asked to terminate.
func (j *job) isCleanUp(pid int) bool {
	return j.claimed != nil && !slices.ContainsFunc(j.claimed, func(p process) bool { return p.pid == pid })
}

// suspend sends a stop signal to the command's process group. If the command handles the signal, it may mean something
// else, such as "add a worker". It then spares the processes that it would stop, for which the command would wait forever.
func (j *job) suspend(sig syscall.Signal) {
	if command, _ := processOf(j.command); !command.handles(sig) {
		j.signal(sig)
		return
	}

	for _, p := range j.processes(butDaemons) {
		if !slices.Contains(j.groups(), p.group) || !p.handles(sig) {
			continue
		}

		if p.pid != j.command && p.isStarting() {
			j.starting = append(j.starting, p)
		}
		_ = p.signal(sig)
	}
}

// resumeStarting resumes the processes that suspend has stopped by mistake, since their handler was only their parent's.
// It forgets those that are no longer starting.
func (j *job) resumeStarting() {
	listed := j.starting
	j.starting = nil

	for _, p := range listed {
		// The age is read first, so that a stop at the last moment is still seen.
		if p.isStarting() {
			j.starting = append(j.starting, p)
		}
		if current, _ := processOf(p.pid); current.stopped && current.began == p.began {
			_ = current.signal(syscall.SIGCONT)
		}
	}
}

// terminate sends a termination signal to every process, followed by SIGCONT so that stopped ones can clean up.
func (j *job) terminate(sig syscall.Signal, r reach) {
	all := j.processes(r) // list first, since the signal changes the tree

	j.signal(sig)
	for _, group := range j.groups() {
		j.signalled[group] = sig
	}

	for _, p := range all {
		j.recordSignal(sig, p)
		// Members of these groups have just had the signal, and a second one might make them exit without cleanup.
		if !slices.Contains(j.groups(), p.group) {
			_ = p.signal(sig, syscall.SIGCONT)
		}
	}

	j.signal(syscall.SIGCONT)
}

// assume records that every process has already received sig from another sender.
func (j *job) assume(sig syscall.Signal) {
	j.signalled[os.Getpid()] = sig
	for _, p := range j.processes(withDaemons) {
		j.recordSignal(sig, p)
	}
}

// recordSignal records that p's process group has had sig, and whether p's work may continue elsewhere.
func (j *job) recordSignal(sig syscall.Signal, p process) {
	j.signalled[p.group] = sig
	if slices.Contains(elsewhere, p.name) && !slices.Contains(j.namesElsewhere, p.name) {
		j.namesElsewhere = append(j.namesElsewhere, p.name)
	}
}

// terminateRest sends SIGTERM to the processes that have not yet been asked to terminate, and only to those, since many
// programs exit without cleanup on a second signal. An earlier SIGHUP does not count, since it may mean "reload". Nor
// does a signal that the process ignores, as a script's background job ignores SIGINT.
func (j *job) terminateRest(r reach) {
	asked := func(p process) bool {
		sig := j.signalled[p.group]
		return sig != 0 && sig != syscall.SIGHUP && !p.ignores(sig)
	}

	// Without /proc no processes can be listed, so the signal goes to the whole group.
	if !treeVisible() && j.signalled[os.Getpid()] != syscall.SIGTERM {
		j.terminate(syscall.SIGTERM, r)
	}

	// A clean-up that the command has left is spared with its descendants. A worker's are stopped, however new they are.
	workers := descendants(os.Getpid(), slices.DeleteFunc(j.children(r), j.isCleanUp))
	for _, p := range slices.DeleteFunc(workers, asked) {
		j.recordSignal(syscall.SIGTERM, p)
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
			j.recordSignal(syscall.SIGKILL, p) // otherwise it would count as a daemon once its parent is dead
		}
		return all, j.running(r)
	})
}

// outcome completes the guard's outcome with the command's status and j.namesElsewhere.
func (j *job) outcome(o Outcome) *Outcome {
	// The command's own failure comes first. The guard's status replaces only a success.
	o.Status = cmp.Or(j.status, o.Status)
	o.Elsewhere = strings.Join(j.namesElsewhere, ", ")
	return &o
}
