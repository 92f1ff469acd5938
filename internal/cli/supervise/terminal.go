//go:build unix

package supervise

import (
	"context"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// stops are the signals by which a shell or a terminal stops a process. Caught, they stop the
// command first: one that went on alone would outlive its lease.
func stops() []os.Signal {
	ignores := ignored()
	return slices.DeleteFunc([]os.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}, func(s os.Signal) bool {
		return ignores(s) && (s != syscall.SIGTTIN || !isInForeground())
	})
}

// isInForeground says whether this process may use its terminal. The command has to be stopped then when it
// reads from that, because so it asks for it. In x=$(redlock run …) an interactive shell has us
// ignore such stops; a command that did, too, would read nothing.
func isInForeground() bool {
	tty := controllingTerminal()
	defer closeTerminal(tty)
	return tty >= 0 && foreground(tty)
}

// ignored knows the signals that who started this process wants to be ignored. Go tells only of
// some; it keeps no trace of the others that it catches itself.
func ignored() func(os.Signal) bool {
	kernel := ignoredByKernel()
	return func(s os.Signal) bool { return signal.Ignored(s) || kernel(s.(syscall.Signal)) }
}

// Terminal says whether a stream is a terminal that this process is the foreground of.
func Terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && foreground(int(f.Fd()))
}

// foregroundOf is the process group that may use a terminal.
func foregroundOf(tty int) (group int, ok bool) {
	group, err := unix.IoctlGetInt(tty, unix.TIOCGPGRP)
	return group, err == nil
}

// foreground says whether this process may use a terminal.
func foreground(tty int) bool {
	group, ok := foregroundOf(tty)
	return ok && group == syscall.Getpgrp()
}

// controllingTerminal opens the terminal of this session; -1 if it has none.
func controllingTerminal() int {
	fd, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1
	}
	return fd
}

func closeTerminal(tty int) {
	if tty >= 0 {
		_ = unix.Close(tty)
	}
}

// setForegroundGroup makes a process group the terminal's foreground. Who is in the background when it asks
// would be stopped for it.
func setForegroundGroup(tty, group int, heard chan<- os.Signal) (err error) {
	withoutSIGTTOU(heard, func() {
		for err = unix.EINTR; err == unix.EINTR; {
			err = unix.IoctlSetPointerInt(tty, unix.TIOCSPGRP, group)
		}
	})
	return err
}

// setForeground makes the command the terminal's foreground, or this process again. A command in a session of its own cannot be;
// then this process hears Ctrl-C for it.
func (c *command) setForeground(front bool) {
	if c.front = front && setForegroundGroup(c.tty, c.group, c.s.heard) == nil; !c.front {
		_ = setForegroundGroup(c.tty, syscall.Getpgrp(), c.s.heard)
	}
}

// moveTerminal lets the terminal follow a command that has founded a process group, as timeout(1) does, also after a shell
// has given it back to the first group for an exec. The command may have been stopped for reading meanwhile.
func (c *command) moveTerminal() {
	if front, _ := foregroundOf(c.tty); c.front && front == c.watchdog.Process.Pid && front != c.group {
		c.setForeground(true)
		c.control(syscall.SIGCONT)
	}
}

// hasTerminal reports whether the command's process group is the terminal's foreground.
func (c *command) hasTerminal() bool {
	front, ok := foregroundOf(c.tty)
	return ok && front == c.group
}

// leaveTerminal takes the terminal back when the command has ended.
func (c *command) leaveTerminal() {
	if c.front {
		c.setForeground(false)
		c.hadFront = true
	}
}

// passJobControl passes on what a shell or a terminal told this process.
func (c *command) passJobControl(s syscall.Signal) {
	if c.front && (s == syscall.SIGTTIN || s == syscall.SIGTTOU) {
		// Another command of the pipe asks for the terminal.
		c.setForeground(false)
		_ = syscall.Kill(0, syscall.SIGCONT)
		return
	}
	c.control(s)
	if s != syscall.SIGCONT {
		time.AfterFunc(4*signalSkew, func() {
			if c.isStuck() {
				trySend(c.stopped, s)
			}
		})
	}
}

// isStuck says that the command waits in the kernel for a process that it was about to start, and
// that was stopped: dash does not hear of a Ctrl-Z then, nor does its parent of dash.
func (c *command) isStuck() bool {
	rest := descendants(c.watchdog.Process.Pid, childrenOf(c.watchdog.Process.Pid))
	return slices.ContainsFunc(rest, func(p process) bool { return p.group == c.group && p.stopped }) &&
		slices.ContainsFunc(rest, func(p process) bool { return p.pid == c.pid && !p.stopped })
}

// pause answers a command that was stopped. One that wants the terminal gets it, if
// this process has it to give. Otherwise this process stops too, as the shell expects,
// and so does all that the shell takes for the same job; when it goes on, so does the
// command, unless the lease has ended. The result says whether it has not.
func (c *command) pause(by syscall.Signal) bool {
	c.moveTerminal()
	asks := by == syscall.SIGTTIN || by == syscall.SIGTTOU
	had := c.front
	switch {
	case asks && (c.hasTerminal() || !had && foreground(c.tty)): // the first, if it asked just before moveTerminal
		c.setForeground(true)
		c.control(syscall.SIGCONT)
		return true
	case by == syscall.SIGSTOP && !had:
		return true // no shell waits for an answer to that, and the lease is kept
	case by == syscall.SIGSTOP:
		by = syscall.SIGTSTP
	}
	c.control(syscall.SIGSTOP) // the rest of its group, if it did not listen
	if had {
		c.setForeground(false)
	}
	stands := hasJobControl(syscall.Getppid())
	if stands {
		c.s.notice("stopped, so the lease is not renewed: unless resumed, the command gets TERM at %s, and is killed before the lease expires",
			c.Lease.Until().Add(-c.Grace).Format("15:04:05"))
		// What the terminal told the command alone, or would have told all, all have to hear.
		c.suspend(had || asks && c.tty >= 0, by)
	}
	if !c.extendAfterPause() {
		return false
	}
	switch front := c.tty >= 0 && foreground(c.tty); {
	case front && (had || asks):
		c.setForeground(true)
	case asks && !stands:
		// Nobody is there who could bring it to the foreground: what the
		// kernel does to a group that is left behind stopped.
		c.control(syscall.SIGHUP)
	}
	c.control(syscall.SIGCONT)
	return true
}

// suspend stops this process, and with all set its whole group, and returns when it goes
// on.
func (c *command) suspend(all bool, by syscall.Signal) {
	c.s.flush()
	for len(c.told) > 0 {
		<-c.told
	}
	if all {
		signal.Ignore(by)
		_ = syscall.Kill(0, by)
		signal.Notify(c.s.heard, by)
	}
	// Once caught, the others no longer stop a Go program.
	_ = syscall.Kill(syscall.Getpid(), syscall.SIGSTOP)
	for s := range c.told {
		if s == syscall.SIGCONT {
			return
		}
	}
}

// extendAfterPause says whether the lease still stands after a pause, and prolongs it: too little
// may be left to wait for its renewal.
func (c *command) extendAfterPause() bool {
	if c.Lease.Err() != nil {
		return false
	}
	ctx, cancel := context.WithDeadline(context.Background(), c.Lease.Until())
	defer cancel()
	_ = c.Lease.Extend(ctx, c.TTL) // of a failure the lease tells
	return c.Lease.Err() == nil
}

// hasJobControl says whether a shell watches this process group, so that it may stop: a
// parent outside the group, in the same session. Without one the kernel ignores such
// stops, too.
func hasJobControl(parent int) bool {
	group, err := syscall.Getpgid(parent)
	if parent == 0 || err != nil {
		return false
	}
	if group != syscall.Getpgrp() {
		theirs, err := unix.Getsid(parent)
		ours, _ := unix.Getsid(0)
		return err == nil && theirs == ours
	}
	p, ok := processOf(parent) // a script, say, whose own parent counts
	return !ok || hasJobControl(p.parent)
}

// DieOfInterrupt ends this process by SIGINT if it is in the foreground of a terminal. A shell
// goes by that: after a mere 130 it would go on with the script or the loop that somebody
// wanted to end. all says that its process group has not heard of it.
func DieOfInterrupt(all bool) {
	tty := controllingTerminal()
	if tty < 0 {
		return
	}
	defer closeTerminal(tty)
	if !foreground(tty) || !hasJobControl(syscall.Getppid()) {
		return
	}
	who := syscall.Getpid()
	if all {
		who = 0
	}
	signal.Reset(syscall.SIGINT)
	_ = syscall.Kill(who, syscall.SIGINT)
	<-time.After(time.Second) // it comes at once, but not always to this thread
}

// isPipe says whether a stream leads to another command.
func isPipe(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return true // exec makes one
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// writable reports whether a stream would take a write now.
func writable(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(fds, 0)
	return err == unix.EINTR || fds[0].Revents == unix.POLLOUT
}
