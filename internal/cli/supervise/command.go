//go:build unix

package supervise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// command is the supervisor's view of a running command, which it controls through the watchdog.
type command struct {
	Command
	s        *Supervisor
	path     string // the program's file
	watchdog *exec.Cmd
	link     *link[report, order]

	signals    chan syscall.Signal // signals to forward to the job
	jobControl chan syscall.Signal // job control signals that this process received
	stopped    chan syscall.Signal // the signal that stopped the command

	pid      int       // 0 until the command runs
	group    int       // the command's process group
	until    time.Time // the lease's expiry, as last sent to the watchdog
	why      error     // why the job must end: the lease was lost, or the invocation was cancelled
	expired  bool      // the lease ended while this process was stopped, so no grace period is left
	tty      int       // the controlling terminal; -1 for none
	front    bool      // the command is the terminal's foreground
	hadFront bool      // the command was the terminal's foreground when it exited

	// The terminal may signal this process although it is not in front: Ctrl-C can end a calling script first, whose shell
	// then takes the terminal. And an enclosing redlock passes on the signals of a terminal that it keeps.
	mayHearTerminal bool
}

// groupOnly is the warning for a job that was stopped on a system that cannot list its process tree.
const groupOnly = "on this system only the command's process group was stopped: processes that left the group may still run without the lock"

// Run runs a command, and returns when its job has ended, at the latest when the lease ends. An error means that the
// command was not started. It is the lease's error if the lease had ended, or a [SignalError] if a signal came first.
func (s *Supervisor) Run(cmd Command) (*End, error) {
	c := &command{
		Command: cmd, s: s, tty: controllingTerminal(),
		signals: make(chan syscall.Signal, 64), jobControl: make(chan syscall.Signal, 16), stopped: make(chan syscall.Signal, 1),
	}
	defer closeTerminal(c.tty)

	var err error
	c.path, err = find(c.Argv[0])
	if err != nil {
		return nil, err
	}
	if err := c.startWatchdog(); err != nil {
		return nil, fmt.Errorf("redlock cannot start a second copy of itself as the command's watchdog: %v", err) //nolint:errorlint // the cause is not the command's, and must not determine the exit code
	}

	outcome, err := c.run()
	c.leaveTerminal()
	s.mu.Lock()
	s.cmd = nil
	s.mu.Unlock()

	gone := make(chan struct{})
	go c.awaitWatchdog(gone)
	if err != nil {
		// A watchdog that still waits for its first order exits at EOF.
		_ = c.link.socket.Close()
		<-gone

		// A signal to all processes may kill the watchdog before it has a handler, and before this process sees the
		// signal.
		if status, ok := c.watchdog.ProcessState.Sys().(syscall.WaitStatus); ok && IsTermination(status.Signal()) {
			return nil, SignalError(status.Signal())
		}
		return nil, err
	}

	// The watchdog stays while unkillable processes do. The caller may wait for that with End.AwaitUnkillable.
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

// startWatchdog starts the watchdog in its own process group. The watchdog's socket keeps its descriptor number, so that
// the command inherits descriptor 3 and all others unchanged.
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
		WaitDelay: time.Second, // a daemon that keeps a pipe open must not keep the lock
	}

	// If the watchdog dies, its children must become children of this process, which then kills them.
	becomeSubreaper()

	// The mutex is held until watchdogPID is set. Otherwise reap could reap the watchdog, and free its PID for reuse.
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if err := c.watchdog.Start(); err != nil {
		c.link.close()
		return err
	}

	c.s.watchdogPID = c.watchdog.Process.Pid
	c.group = c.watchdog.Process.Pid // the command starts in the group that has the watchdog's PID
	return nil
}

// awaitWatchdog reaps the watchdog, and then closes gone. After that the watchdog's PID may be reused.
func (c *command) awaitWatchdog(gone chan<- struct{}) {
	defer close(gone)
	for range c.link.in { // the link closes when the watchdog exits
	}
	c.link.close()
	_ = c.watchdog.Wait()

	c.s.mu.Lock()
	c.s.watchdogPID = 0
	c.s.mu.Unlock()

	// While the watchdog was exiting, reap left the other children alone.
	c.s.reap()
}

// run has the watchdog start the command, and returns when the job is over.
func (c *command) run() (Outcome, error) {
	// The watchdog's first report says that it catches signals.
	if _, ready := <-c.link.in; !ready {
		return c.handleDeadWatchdog()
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
		return c.handleDeadWatchdog()
	case killed && outcome.By(syscall.SIGKILL):
		// The watchdog has only seen the command die, and does not know that the end of the lease was the reason.
		outcome.Cut = true
		outcome.Killed = true
		outcome.Finished = false
	}
	return *outcome, nil
}

// start tells the watchdog to start the command, unless the lease has ended or a signal has arrived.
func (c *command) start() error {
	// Children that exist before the command are not part of the job. reap records them in foreignChildren.
	c.s.reap()

	// The mutex is held until s.cmd is set, so that a signal either prevents the start or is forwarded to the command.
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if by, ok := errtype.As[SignalError](context.Cause(c.s.ctx)); ok {
		return by
	}
	if err := c.Lease.Err(); err != nil { // for example, this process was stopped and resumed too late
		return err
	}

	if runtime.GOOS == "linux" && !treeVisible() {
		c.s.notice("/proc does not list the children of this process, so processes that leave the command's process group cannot be stopped when the lease is lost; mount a /proc of this PID namespace")
	}

	// In a pipeline another process, such as less, may need the terminal. There the command gets it only on demand.
	c.front = c.tty >= 0 && Terminal(c.Stdin) && !isPipe(c.Stdout)
	if c.tty >= 0 {
		c.mayHearTerminal = foreground(c.tty) || c.Nested
	}

	c.s.cmd = c
	env := (&exec.Cmd{Env: c.Env}).Environ() // removes duplicate variables; the last one wins
	c.send(order{Start: &launch{
		Rules: c.Rules, Self: c.watchdog.Path, Path: c.path, Argv: c.Argv, Env: env, Front: c.front, Home: syscall.Getpgrp(),
		PIDVariables: variablesNaming(os.Getpid(), env),
	}})
	return nil
}

// follow forwards signals and lease changes to the watchdog until it reports the outcome. The outcome is nil if the
// watchdog has died.
func (c *command) follow() (*Outcome, error) {
	lost := c.Lease.Context().Done()
	done := c.s.parent.Done()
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
			c.handleReport(r)
		case sig := <-c.signals:
			c.send(order{Heard: sig})
		case sig := <-c.jobControl:
			// After the lease has ended, a SIGCONT must not resume the job, nor a stop delay its exit.
			if c.Lease.Err() == nil {
				c.passJobControl(sig)
			}
		case by := <-c.stopped:
			isLeaseValid := c.pause(by)
			if !isLeaseValid {
				c.expired = true
				c.cut(c.Lease.Err())
			}
		case <-done:
			done = nil // a closed channel would be selected forever
			c.cut(c.s.parent.Err())
		case <-lost:
			lost = nil
			c.cut(c.Lease.Err())
		case <-c.Renewed: // the new expiry is sent below
		case <-tick.C:
			c.s.reap()
			c.moveTerminal()
		}

		// Every order carries the expiry, so an empty one tells the watchdog of a renewal.
		if !c.Lease.Until().Equal(c.until) {
			c.send(order{})
		}
	}
}

// handleReport handles a report other than the final one.
func (c *command) handleReport(r report) {
	switch {
	case r.Started != 0:
		c.pid = r.Started
		if c.Started != nil {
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

// send adds the current state of the lease and the terminal to an order, and sends it to the watchdog.
func (c *command) send(o order) {
	c.until = c.Lease.Until()
	o.Cut = c.why != nil
	o.RelaysTerminal = c.relaysTerminal()
	// An End of 0 has long passed, so the watchdog kills the job at once.
	if !c.expired {
		o.End = now() + remains(c.until)
	}
	c.link.send(o)
}

// cut tells the watchdog to end the job, for the reason why.
func (c *command) cut(why error) {
	c.why = why
	c.send(order{})
}

// control tells the watchdog to send a job control signal to the command's process group.
func (c *command) control(sig syscall.Signal) { c.send(order{Control: sig}) }

// startBackupKiller starts a goroutine that kills the job just before the lease expires, in case the watchdog cannot,
// for example because a debugger has stopped it. stop ends the goroutine, and reports whether it killed the job.
func (c *command) startBackupKiller() (stop func() (killed bool)) {
	watchdogPID := c.watchdog.Process.Pid
	stopped := make(chan struct{})
	killed := false

	var wg sync.WaitGroup
	wg.Go(func() {
		// Half of KillBefore lets a working watchdog act first. Renewals move the expiry, so it is read again each
		// time.
		for left := time.Duration(1); left > 0; left = remains(c.Lease.Until()) - KillBefore/2 {
			select {
			case <-stopped:
				return
			case <-time.After(min(left, pollInterval)):
			}
		}

		// The group with the watchdog's PID is the command's. The watchdog itself has left it.
		killed = true
		_ = syscall.Kill(-watchdogPID, syscall.SIGKILL)
		killAll(func() ([]process, bool) {
			children := childrenOf(watchdogPID)
			all := descendants(watchdogPID, children)
			// A child that died meanwhile may have left orphans, which the next scan finds.
			return all, len(all) > 0 || !slices.Equal(children, childrenOf(watchdogPID))
		})
	})

	return func() bool {
		close(stopped)
		wg.Wait()
		return killed
	}
}

// handleDeadWatchdog kills the job of a watchdog that exited without an outcome. The job must not continue: nothing
// would end it if this process were stopped, and its orphans could not be told from foreignChildren.
func (c *command) handleDeadWatchdog() (Outcome, error) {
	status, unkillable := c.s.killOrphans(c.pid)

	// If the command never started, the result is an error. s.cmd is nil until the order to start is sent.
	if by, ok := errtype.As[SignalError](context.Cause(c.s.ctx)); ok && c.s.cmd == nil {
		return Outcome{}, by // the signal went to all processes, before the watchdog could catch it
	}
	switch {
	case c.s.cmd == nil:
		return Outcome{}, errors.New("its watchdog exited before starting it")
	case c.pid == 0 && c.why != nil: // the lease ended first, so the watchdog refused to start the command
		return Outcome{}, c.why
	}

	c.s.warn("the command's watchdog was killed, so the job was killed")
	// For a job that is cut, Run gives this warning.
	if c.why == nil && !treeVisible() {
		c.s.warn(groupOnly)
	}
	return Outcome{Status: status, Cut: c.why != nil, Unkillable: unkillable}, nil
}

// remains returns the time left before until, by the monotonic or the wall clock, whichever gives less. The monotonic
// clock stops while the machine is suspended.
func remains(until time.Time) time.Duration {
	now := time.Now()
	return min(until.Sub(now), until.Round(0).Sub(now.Round(0))) // Round(0) strips the monotonic reading
}
