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

// This file makes terminal input, Ctrl-C, Ctrl-Z and fg work as they would without redlock. The command has a process
// group of its own, but the shell knows only the supervisor's. So the supervisor lends the terminal to the command, and
// stops when the command stops.

// stops returns the stop signals to catch. They are caught so that the command is stopped first: if it kept running
// while this process was stopped, it would outlive its lease.
func stops() []os.Signal {
	ignores := ignored()
	return slices.DeleteFunc([]os.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}, func(s os.Signal) bool {
		if !ignores(s) {
			return false
		}
		// An ignored signal stays ignored, except for SIGTTIN in the foreground; isInForeground says why.
		return s != syscall.SIGTTIN || !isInForeground()
	})
}

// isInForeground reports whether this process is the foreground of its terminal. If so, SIGTTIN must stop the command,
// because that stop is how the command asks for the terminal. In x=$(redlock run …) an interactive shell makes us ignore
// SIGTTIN, and a command that inherited that could read nothing.
func isInForeground() bool {
	tty := controllingTerminal()
	defer closeTerminal(tty)
	return tty >= 0 && foreground(tty)
}

// ignored returns a function that reports whether the parent has set a signal to be ignored. It asks the kernel, too,
// since signal.Ignored knows only some signals.
func ignored() func(os.Signal) bool {
	kernel := ignoredByKernel()
	return func(s os.Signal) bool { return signal.Ignored(s) || kernel(s.(syscall.Signal)) }
}

// Terminal reports whether a stream is a terminal with this process in its foreground.
func Terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && foreground(int(f.Fd()))
}

// foregroundOf returns the foreground process group of a terminal.
func foregroundOf(tty int) (group int, ok bool) {
	group, err := unix.IoctlGetInt(tty, unix.TIOCGPGRP)
	return group, err == nil
}

// foreground reports whether this process is in the foreground of a terminal.
func foreground(tty int) bool {
	group, ok := foregroundOf(tty)
	return ok && group == syscall.Getpgrp()
}

// controllingTerminal opens this session's terminal. It returns -1 if there is none.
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

// setForegroundGroup makes a process group the terminal's foreground. It suppresses the SIGTTOU that a background process
// gets for doing so.
func setForegroundGroup(tty, group int, received chan<- os.Signal) (err error) {
	withoutSIGTTOU(received, func() {
		for err = unix.EINTR; err == unix.EINTR; {
			err = unix.IoctlSetPointerInt(tty, unix.TIOCSPGRP, group)
		}
	})
	return err
}

// setForeground gives the terminal to the command if front is set, and otherwise to this process. A command in its own
// session cannot have the terminal; this process then keeps it, and forwards Ctrl-C.
func (c *command) setForeground(front bool) {
	c.front = false
	if front {
		err := setForegroundGroup(c.tty, c.group, c.s.received)
		c.front = err == nil
	}
	if !c.front {
		_ = setForegroundGroup(c.tty, syscall.Getpgrp(), c.s.received)
	}
}

// moveTerminal gives the terminal to the process group that the command has created, as timeout(1) does. It does so again
// if a shell returns the terminal to the first group before an exec. It also resumes the command, which may have been
// stopped meanwhile for reading.
func (c *command) moveTerminal() {
	// The command started in the group that has the watchdog's PID.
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

// relaysTerminal reports whether the terminal's signals come to this process instead of the command, as in a pipeline.
func (c *command) relaysTerminal() bool {
	if c.front {
		return false
	}
	return c.mayHearTerminal || foreground(c.tty)
}

// isTerminalSignal reports whether a terminal sends s to its foreground: for Ctrl-C, Ctrl-\, Ctrl-Z or a new size.
func isTerminalSignal(s syscall.Signal) bool {
	return slices.Contains([]syscall.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTSTP, syscall.SIGWINCH}, s)
}

// leaveTerminal takes the terminal back after the command has exited.
func (c *command) leaveTerminal() {
	if c.front {
		c.setForeground(false)
		c.hadFront = true
	}
}

// passJobControl handles a job control signal that this process received from the terminal, a shell or kill(1).
func (c *command) passJobControl(s syscall.Signal) {
	wantsTerminal := s == syscall.SIGTTIN || s == syscall.SIGTTOU
	if c.front && wantsTerminal && !isAloneInGroup() {
		// Another process of the pipeline is asking for the terminal. The terminal has stopped it, so it is resumed.
		c.setForeground(false)
		_ = syscall.Kill(0, syscall.SIGCONT)
		return
	}

	c.send(order{Urgent: s})
	// The watchdog usually reports the stop. isStuck describes the case in which it cannot. The delay gives an ordinary
	// command time to stop first.
	if s != syscall.SIGCONT {
		time.AfterFunc(4*signalSkew, func() {
			if c.isStuck(s) {
				trySend(c.stopped, s)
			}
		})
	}
}

// isStuck reports whether the signal by has stopped a process of the command's group, but not the command, although it
// should. That happens if Ctrl-Z stops a child that dash is just starting: dash waits for it in the kernel and never stops,
// so no stop is reported.
func (c *command) isStuck(by syscall.Signal) bool {
	rest := descendants(c.watchdog.Process.Pid, childrenOf(c.watchdog.Process.Pid))
	return slices.ContainsFunc(rest, func(p process) bool { return p.group == c.group && p.stopped }) &&
		slices.ContainsFunc(rest, func(p process) bool { return p.pid == c.pid && !p.stopped && !p.handles(by) })
}

// pause handles a stop of the command by the signal by, and reports whether the lease is still valid. If the command
// wants the terminal and this process has it, the command gets it and continues. Otherwise this process stops too, as
// the shell expects, along with the rest of the shell's job. When this process is resumed, it resumes the command,
// unless the lease has ended.
func (c *command) pause(by syscall.Signal) bool {
	c.moveTerminal()

	// Without a terminal, these signals come from kill(1), and are ordinary stops.
	wantsTerminal := c.tty >= 0 && (by == syscall.SIGTTIN || by == syscall.SIGTTOU)
	hadTerminal := c.front
	switch {
	case wantsTerminal && c.hasTerminal(), wantsTerminal && !hadTerminal && foreground(c.tty):
		// The command has the terminal already if it asked just before moveTerminal.
		c.setForeground(true)
		c.control(syscall.SIGCONT)
		return true
	case by == syscall.SIGSTOP && !hadTerminal:
		return true // no shell expects us to stop too, so keep renewing the lease
	case by == syscall.SIGSTOP:
		// suspend passes the signal on to this process group, and must ignore it meanwhile. SIGSTOP cannot be ignored.
		by = syscall.SIGTSTP
	}

	// The rest of the command's group may ignore that signal, and must not run while the lease is not renewed.
	c.control(syscall.SIGSTOP)
	if hadTerminal {
		c.setForeground(false)
	}

	shellCanResume := hasJobControl(syscall.Getppid())
	if shellCanResume {
		c.s.notice("stopped, so the lease is not renewed: unless resumed, the command gets TERM at %s, and is killed before the lease expires",
			c.Lease.Until().Add(-c.Grace).Format("15:04:05"))
		// Without redlock the terminal would have signalled our whole process group, so pass the stop on to it.
		c.suspend(hadTerminal || wantsTerminal, by)
	}

	// If the lease has ended meanwhile, the command is not resumed: another process may hold the lock.
	isLeaseValid := c.extendAfterPause()
	if !isLeaseValid {
		return false
	}

	needsTerminal := hadTerminal || wantsTerminal
	switch front := c.tty >= 0 && foreground(c.tty); {
	case front && needsTerminal:
		c.setForeground(true)
	case wantsTerminal && !shellCanResume:
		// No shell can bring the command to the foreground. Send SIGHUP, as the kernel does to a stopped, orphaned group.
		c.control(syscall.SIGHUP)
	}
	c.control(syscall.SIGCONT)
	return true
}

// suspend stops this process, or its whole process group if all is set, and returns when it is resumed.
func (c *command) suspend(all bool, by syscall.Signal) {
	c.s.flush()

	// A SIGCONT from before the stop must not end the wait below.
	for len(c.jobControl) > 0 {
		<-c.jobControl
	}

	// This process ignores its own copy of the signal, which it would otherwise pass to the command again.
	if all {
		signal.Ignore(by)
		_ = syscall.Kill(0, by)
		signal.Notify(c.s.received, by)
	}

	// Once caught, the other stop signals no longer stop a Go program.
	_ = syscall.Kill(syscall.Getpid(), syscall.SIGSTOP)
	for s := range c.jobControl {
		if s == syscall.SIGCONT {
			return
		}
	}
}

// extendAfterPause extends the lease after this process was stopped, since too little time may be left to wait for the
// next renewal. It reports whether the lease is still valid.
func (c *command) extendAfterPause() bool {
	if c.Lease.Err() != nil {
		return false
	}

	ctx, cancel := context.WithDeadline(context.Background(), c.Lease.Until())
	defer cancel()
	_ = c.Lease.Extend(ctx, c.TTL) // Lease.Err shows a failure that matters
	return c.Lease.Err() == nil
}

// hasJobControl reports whether a shell manages this process group, and so can resume it after a stop. That requires an
// ancestor outside the group but in the same session. Without one, the kernel ignores terminal stops, too.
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

	// The parent is in our group, like a script, so its own parent decides. Without /proc a shell is assumed.
	p, ok := processOf(parent)
	return !ok || hasJobControl(p.parent)
}

// DieOfInterrupt kills this process with SIGINT if it is in the foreground of a terminal. A shell aborts a script or a
// loop only if its command died of SIGINT; after exit code 130 it would continue. If all is set, the signal goes to the
// whole process group, which has not received it yet.
func DieOfInterrupt(all bool) {
	tty := controllingTerminal()
	if tty < 0 {
		return
	}
	defer closeTerminal(tty)
	if !foreground(tty) || !hasJobControl(syscall.Getppid()) {
		return
	}

	target := syscall.Getpid()
	if all {
		target = 0
	}
	signal.Reset(syscall.SIGINT)
	_ = syscall.Kill(target, syscall.SIGINT)
	<-time.After(time.Second) // the signal arrives immediately, but maybe on another thread
}

// isPipe reports whether a stream is a pipe to another process.
func isPipe(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return true // package exec creates a pipe for it
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// writable reports whether a write to a stream would not block now.
func writable(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}

	// An interrupted poll says nothing about the reader, so it counts as writable, and Flush asks again.
	fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(fds, 0)
	return err == unix.EINTR || fds[0].Revents == unix.POLLOUT
}
