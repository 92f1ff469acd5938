//go:build unix

package supervise

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// command is one that runs, as the supervisor sees it: through the watchdog.
type command struct {
	Command
	s        *Supervisor
	path     string // of its program
	watchdog *exec.Cmd
	link     *link[report, order]

	signals chan syscall.Signal // for the job
	told    chan syscall.Signal // to stop, or to go on
	stopped chan syscall.Signal // what stopped the command

	pid      int       // 0 until it runs
	group    int       // its process group
	until    time.Time // the end of the lease that the watchdog knows
	why      error     // the lease was lost, or is not wanted any more
	expired  bool      // that was noticed after a pause, so no grace is left
	tty      int       // the controlling terminal; -1 for none
	front    bool      // the command is the terminal's foreground
	hadFront bool      // it was, when it ended
}

// groupOnly is the warning for a job that was ended where its tree cannot be seen.
const groupOnly = "on this system only the command's process group was stopped: processes that left the group may still run without the lock"

// Run runs a command until its job is over, at the latest when its lease is. An error means that
// it was not started: the lease's if that had ended, or the [SignalError] that came before.
func (s *Supervisor) Run(cmd Command) (*End, error) {
	c := &command{
		Command: cmd, s: s, tty: controllingTerminal(),
		signals: make(chan syscall.Signal, 64), told: make(chan syscall.Signal, 16), stopped: make(chan syscall.Signal, 1),
	}
	defer closeTerminal(c.tty)
	var err error
	if c.path, err = find(c.Argv[0]); err != nil {
		return nil, err
	}
	if err := c.startWatchdog(); err != nil {
		return nil, fmt.Errorf("redlock cannot start a second copy of itself as the command's watchdog: %v", err) //nolint:errorlint // the cause is not the command's, and must not give its status
	}
	outcome, err := c.run()
	c.leaveTerminal()
	s.mu.Lock()
	s.cmd = nil
	s.mu.Unlock()
	gone := make(chan struct{})
	go c.awaitWatchdog(gone)
	if err != nil {
		_ = c.link.socket.Close()
		<-gone
		if status, ok := c.watchdog.ProcessState.Sys().(syscall.WaitStatus); ok && IsTermination(status.Signal()) {
			return nil, SignalError(status.Signal()) // the watchdog had it before it could catch it, and before this process
		}
		return nil, err
	}
	if outcome.Unkillable == "" {
		<-gone
	} else {
		s.warn("%s", unkillableWarning(outcome.Unkillable))
	}
	if outcome.Cut && outcome.Elsewhere != "" {
		s.warn("%s was stopped with the lease, but work that it started elsewhere may continue without the lock: stop it there", outcome.Elsewhere)
	}
	if outcome.Cut && !treeVisible() {
		s.warn(groupOnly)
	}
	return &End{Outcome: outcome, Why: c.why, Front: c.hadFront, gone: gone}, nil
}

// startWatchdog starts the watchdog in a process group of its own. Its socket keeps the number that it has here, since
// the command is to inherit descriptor 3 and all others as this process did.
func (c *command) startWatchdog() error {
	self, err := ownProgram()
	if err != nil {
		return err
	}
	sockets, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(sockets[1]) // the watchdog's end
	c.link = newLink[report, order](sockets[0])
	c.watchdog = &exec.Cmd{
		Path: self, Args: []string{watchdogName, watchdogArg, strconv.Itoa(sockets[1])},
		Stdin: c.Stdin, Stdout: c.Stdout, Stderr: c.Stderr, SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
		WaitDelay: time.Second, // a daemon that keeps a pipe open does not keep the lock
	}
	becomeSubreaper()
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if err := c.watchdog.Start(); err != nil {
		c.link.close()
		return err
	}
	c.s.watchdogPID, c.group = c.watchdog.Process.Pid, c.watchdog.Process.Pid
	return nil
}

// awaitWatchdog reaps the watchdog, and then closes gone. From then on its number is no longer ours.
func (c *command) awaitWatchdog(gone chan<- struct{}) {
	defer close(gone)
	for range c.link.in { // until the watchdog ends
	}
	c.link.close()
	_ = c.watchdog.Wait()
	c.s.mu.Lock()
	c.s.watchdogPID = 0
	c.s.mu.Unlock()
	c.s.reap()
}

// run has the watchdog start the command, and returns when the job is over.
func (c *command) run() (Outcome, error) {
	if _, ready := <-c.link.in; !ready {
		return c.orphaned()
	}
	if err := c.start(); err != nil {
		return Outcome{}, err
	}
	stop := c.startBackupKiller()
	outcome, err := c.follow()
	killed := stop()
	switch {
	case err != nil:
		return Outcome{}, err
	case outcome == nil:
		return c.orphaned()
	case killed && outcome.By(syscall.SIGKILL):
		outcome.Cut, outcome.Killed, outcome.Finished = true, true, false
	}
	return *outcome, nil
}

// start orders the command's start, unless the lease has ended or a signal has come.
func (c *command) start() error {
	c.s.reap() // which notes the strangers
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if by, ok := errors.AsType[SignalError](context.Cause(c.s.ctx)); ok {
		return by
	}
	if err := c.Lease.Err(); err != nil { // this process was stopped, say, and goes on too late
		return err
	}
	if runtime.GOOS == "linux" && !treeVisible() {
		c.s.notice("/proc does not list the children of this process, so processes that leave the command's process group cannot be stopped when the lease is lost; mount a /proc of this PID namespace")
	}
	// In a pipe another may need the terminal, as less does; there the command gets it when it asks.
	c.front = c.tty >= 0 && Terminal(c.Stdin) && !isPipe(c.Stdout)
	c.s.cmd = c
	env := (&exec.Cmd{Env: c.Env}).Environ() // of two variables with one name, the last
	c.send(order{Start: &launch{Rules: c.Rules, Self: c.watchdog.Path, Path: c.path, Argv: c.Argv, Env: env, Front: c.front, Home: syscall.Getpgrp()}})
	return nil
}

// follow passes on to the watchdog what happens here, until that reports the outcome. There is none if it has died.
func (c *command) follow() (*Outcome, error) {
	lost, done := c.Lease.Context().Done(), c.s.parent.Done()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case r, ok := <-c.link.in:
			if r.Errno != 0 {
				return nil, startError(c.path, r.Errno)
			}
			if !ok || r.Outcome != nil {
				return r.Outcome, nil
			}
			c.take(r)
		case sig := <-c.signals:
			c.send(order{Heard: sig})
		case sig := <-c.told:
			if c.Lease.Err() == nil {
				c.passJobControl(sig)
			}
		case by := <-c.stopped:
			if !c.pause(by) {
				c.expired = true
				c.cut(c.Lease.Err())
			}
		case <-done:
			done = nil
			c.cut(c.s.parent.Err())
		case <-lost:
			lost = nil
			c.cut(c.Lease.Err())
		case <-c.Renewed:
		case <-tick.C:
			c.s.reap()
			c.moveTerminal()
		}
		if !c.Lease.Until().Equal(c.until) {
			c.send(order{})
		}
	}
}

// take acts on a report that is not the last.
func (c *command) take(r report) {
	switch {
	case r.Started != 0:
		if c.pid = r.Started; c.Started != nil {
			c.Started()
		}
	case r.Group != 0:
		c.group = r.Group
		c.moveTerminal()
	case r.Stopped != 0:
		trySend(c.stopped, r.Stopped)
	case r.Ended:
		c.leaveTerminal()
	case r.Warning != "":
		c.s.warn("%s", r.Warning)
	case !c.Quiet:
		c.s.notice("%s", r.Notice)
	}
}

// send gives the watchdog an order, with the lease as it stands.
func (c *command) send(o order) {
	c.until = c.Lease.Until()
	if o.Cut = c.why != nil; !c.expired {
		o.End = now() + remains(c.until)
	}
	c.link.send(o)
}

// cut has the job ended.
func (c *command) cut(why error) {
	c.why = why
	c.send(order{})
}

// control has a signal of job control sent to the command's process group.
func (c *command) control(sig syscall.Signal) { c.send(order{Control: sig}) }

// startBackupKiller kills the job at the very end of the lease if the watchdog has not, since a debugger holds it, say. stop reports
// whether that was so.
func (c *command) startBackupKiller() (stop func() (killed bool)) {
	dog, stopped, killed := c.watchdog.Process.Pid, make(chan struct{}), false
	var wg sync.WaitGroup
	wg.Go(func() {
		for left := time.Duration(1); left > 0; left = remains(c.Lease.Until()) - KillBefore/2 {
			select {
			case <-stopped:
				return
			case <-time.After(min(left, pollInterval)):
			}
		}
		killed = true
		_ = syscall.Kill(-dog, syscall.SIGKILL)
		killAll(func() ([]process, bool) {
			children := childrenOf(dog)
			all := descendants(dog, children)
			return all, len(all) > 0 || !slices.Equal(children, childrenOf(dog)) // one that died meanwhile has left orphans
		})
	})
	return func() bool {
		close(stopped)
		wg.Wait()
		return killed
	}
}

// orphaned ends the job of a watchdog that has ended without an outcome. The job cannot go on: nothing would end it if this
// process were stopped, and its orphans would mix with strangers.
func (c *command) orphaned() (Outcome, error) {
	status, unkillable := c.s.killOrphans(c.pid)
	if by, ok := errors.AsType[SignalError](context.Cause(c.s.ctx)); ok && c.s.cmd == nil {
		return Outcome{}, by // it was sent to all, before the watchdog could catch it
	}
	switch {
	case c.s.cmd == nil:
		return Outcome{}, errors.New("its watchdog exited before starting it")
	case c.pid == 0 && c.why != nil:
		return Outcome{}, c.why
	}
	if c.s.warn("the command's watchdog was killed, so the job was killed"); c.why == nil && !treeVisible() {
		c.s.warn(groupOnly)
	}
	return Outcome{Status: status, Cut: c.why != nil, Unkillable: unkillable}, nil
}

// remains is the time until a moment, by the clock that went furthest: the monotonic one stands
// still while the machine sleeps.
func remains(until time.Time) time.Duration {
	now := time.Now()
	return min(until.Sub(now), until.Round(0).Sub(now.Round(0)))
}
