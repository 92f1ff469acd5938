//go:build unix

package supervise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// End is how a command ended.
type End struct {
	Cut   bool  // it was told to end, or killed, because its lease ended
	Why   error // the reason for that, where there is another than a renewal that did not come
	Left  bool  // what cannot be killed goes on
	Front bool  // it had the terminal to the end

	// Finished reports that the command ended by itself, although Cut or Why may be set: no signal for the lease's end reached it.
	// With All, the same holds for every process that it started.
	Finished bool

	status syscall.WaitStatus
	c      *command
}

// Code is the exit status as a shell gives it.
func (e *End) Code() int {
	if e.status.Signaled() {
		return 128 + int(e.status.Signal())
	}
	return e.status.ExitStatus()
}

// String says how the command ended: "exit code 3", or "signal 9 (killed)".
func (e *End) String() string {
	if e.status.Signaled() {
		return fmt.Sprintf("signal %d (%v)", e.status.Signal(), e.status.Signal())
	}
	return fmt.Sprint("exit code ", e.Code())
}

// By says whether a signal ended the command.
func (e *End) By(s syscall.Signal) bool { return e.status.Signaled() && e.status.Signal() == s }

// Background names the processes that go on after their command has ended, "" for none. Some
// only need a moment: a tee that writes its last line.
func (e *End) Background() string {
	for range 10 {
		if e.c.s.reap() || len(e.c.rest()) == 0 {
			return ""
		}
		<-time.After(10 * time.Millisecond)
	}
	return list(e.c.rest())
}

// Gone waits until nothing of the command is left, or ctx is done.
func (e *End) Gone(ctx context.Context) {
	for len(e.c.rest()) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-time.After(lookAgain):
		}
	}
}

// command is one that runs, in a process group of its own.
type command struct {
	Command
	s        *Supervisor
	guard    *guard
	cmd      *exec.Cmd
	pid      int                // of the command, and of its group
	status   syscall.WaitStatus // how it ended
	reaped   bool               // it has ended; from then on another may have its number
	tty      int                // the controlling terminal; -1 for none
	front    bool               // the command is the terminal's foreground
	hadFront bool               // it was, when it ended
	dog      *watchdog
	since    uint64   // the command's processes began then, or later
	away     []string // programs of the command whose work is done elsewhere
}

// Run runs a command until it has ended, at the latest when its lease does. An error means that
// it was not started: the lease's if that had ended, or the [Signal] that came before.
func (s *Supervisor) Run(cmd Command) (*End, error) {
	c := &command{Command: cmd, s: s, tty: controllingTerminal()}
	defer closeTerminal(c.tty)
	c.guard = &guard{
		body: c, lease: cmd.Lease, grace: cmd.Grace, all: cmd.All, now: now,
		ended: make(chan struct{}), changed: make(chan struct{}, 1), stopped: make(chan syscall.Signal, 1),
		signals: make(chan syscall.Signal, 64), told: make(chan syscall.Signal, 16),
	}
	if cmd.Renewed != nil {
		c.guard.changed = cmd.Renewed
	}
	if err := c.start(); err != nil {
		c.leaveTerminal()
		c.dog.dismiss()
		return nil, err
	}
	if c.Started != nil {
		c.Started()
	}
	cut, left, why := c.guard.run(s.parent)
	c.leaveTerminal()
	if len(left) == 0 {
		<-c.guard.ended
		_ = c.cmd.Wait() // for the streams
	}
	s.mu.Lock()
	s.cmd = nil
	s.mu.Unlock()
	cut = cut || c.dog.told()
	finished := !cut || c.dog.found() == foundNothing || c.dog.found() == foundRest && !c.All
	c.dog.dismiss()
	if len(left) > 0 {
		fmt.Fprint(s.say, Unkillable(list(left)))
	}
	if cut && len(c.away) > 0 {
		s.warn("%s was ended with the lease, but work that it began elsewhere may go on without the lock: end it there", strings.Join(c.away, ", "))
	}
	return &End{Cut: cut, Why: why, Left: len(left) > 0, Front: c.hadFront, Finished: finished, status: c.status, c: c}, nil
}

// Unkillable tells of processes that go on without the lock.
func Unkillable(names string) string {
	return "redlock: warning: STILL RUNNING WITHOUT THE LOCK: " + names + ": this user may not kill it, or it waits for a disk. " +
		"End it by hand; and where the command changes its user, run redlock as that user: sudo redlock run …, not redlock run … sudo\n"
}

// start starts the command, unless the lease has ended or a signal has come.
func (c *command) start() error {
	s := c.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if by, ok := errors.AsType[SignalError](context.Cause(s.ctx)); ok {
		return by
	}
	adopt()
	signal.Notify(s.died, syscall.SIGCHLD)
	dog, err := newWatchdog(c.Mark, now()+remains(c.Lease.Until()), c.Grace, c.Stderr)
	if err == nil {
		// On a busy machine two processes can take longer to start than the first validity lasts.
		stop := dog.follow(c.Lease, c.Renewed)
		defer stop()
		err = dog.start()
	}
	if err == nil {
		c.dog = dog
	} else {
		s.notice("no watchdog, so the command outlives its lease if this process is stopped: %v", err)
	}
	if err := c.Lease.Err(); err != nil { // this process was stopped, say, and goes on too late
		return err
	}
	// In a pipe another may need the terminal, as less does; there the command gets it when it
	// asks.
	c.front = c.tty >= 0 && Terminal(c.Stdin) && !pipe(c.Stdout)
	started := make(chan error)
	go func() {
		// The kernel sends the death signal when the *thread* that forked ends, so this one
		// is kept for as long as the command lives.
		runtime.LockOSThread()
		err := c.launch(c.Argv)
		started <- err
		if err == nil {
			<-c.guard.ended
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	c.since = beganAt(c.pid)
	s.cmd = c
	return nil
}

// Startable says why a program could not be started now, in the words of its start: nobody has to
// wait for a lock to learn of a slip of the pen.
func Startable(program string) error {
	cmd := exec.Command(program) //nolint:noctx // it is not run
	if cmd.Err != nil && !errors.Is(cmd.Err, exec.ErrDot) {
		return cmd.Err
	}
	err := unix.Faccessat(unix.AT_FDCWD, cmd.Path, unix.X_OK, unix.AT_EACCESS)
	if info, _ := os.Stat(cmd.Path); err == nil && info != nil && info.IsDir() {
		err = syscall.EACCES
	}
	if err != nil {
		return &os.PathError{Op: "fork/exec", Path: cmd.Path, Err: err}
	}
	return nil
}

// launch starts a program. One without a format that the kernel knows is a script for sh, as it
// is to execvp(3) and every shell.
func (c *command) launch(argv []string) error {
	c.cmd = exec.Command(argv[0], argv[1:]...) //nolint:noctx // running it is what the user asks for; the lease bounds it
	if errors.Is(c.cmd.Err, exec.ErrDot) {
		c.cmd.Err = nil // who has the working directory in PATH wants it so
	}
	c.cmd.Env, c.cmd.Stdin, c.cmd.Stdout, c.cmd.Stderr = c.Env, c.Stdin, c.Stdout, c.Stderr
	c.cmd.WaitDelay = time.Second // a grandchild that keeps a pipe open does not keep the lock
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if c.front {
		c.cmd.SysProcAttr.Foreground, c.cmd.SysProcAttr.Ctty = true, c.tty
	}
	dieWithParent(c.cmd.SysProcAttr)
	err := c.cmd.Start()
	if errors.Is(err, syscall.ENOEXEC) && argv[0] != shell {
		return c.launch(append([]string{shell, c.cmd.Path}, argv[1:]...))
	}
	if err == nil {
		c.pid = c.cmd.Process.Pid
		c.dog.guards(c.pid)
	}
	return err
}

const shell = "/bin/sh"

// until tells the watchdog of the end of the validity.
func (c *command) until(end time.Duration) (told bool) {
	c.dog.until(end)
	return c.dog.told()
}

// finish tells the command to end, and the watchdog that this is done: many take a second TERM for
// "at once".
func (c *command) finish() {
	c.dog.tells()
	rest := c.rest()
	c.dog.noteFound(c.pid, rest)
	c.askToEnd(syscall.SIGTERM, rest)
}

// signal sends a signal to the command's process group. One that asks it to end goes to those
// that have left the group, too.
func (c *command) signal(sig syscall.Signal) {
	if !Ends(sig) {
		_ = syscall.Kill(-c.pid, sig)
		return
	}
	c.askToEnd(sig, c.rest())
}

// askToEnd sends a signal that asks for an end, and remembers the programs whose work may go on elsewhere.
func (c *command) askToEnd(sig syscall.Signal, rest []process) {
	ask(sig, c.pid, rest)
	for _, p := range rest {
		if slices.Contains(elsewhere, p.name) && !slices.Contains(c.away, p.name) {
			c.away = append(c.away, p.name)
		}
	}
}

func (c *command) sift(signals []syscall.Signal) []syscall.Signal { return c.dog.sift(signals) }

// rest is what of the command has not ended: its processes, and what they left to this one.
func (c *command) rest() []process {
	all := processes()
	if len(all) == 0 { // no /proc: of the others nobody knows
		if errors.Is(syscall.Kill(-c.pid, 0), syscall.ESRCH) {
			return nil
		}
		return []process{{pid: -c.pid, group: c.pid, name: "its process group"}}
	}
	self := os.Getpid()
	return kin(all, func(p process) bool { return p.parent == self && p.began >= c.since && !c.dog.is(p.pid) })
}

func (c *command) kill() []process { return hunt(c.pid, c.rest) }
