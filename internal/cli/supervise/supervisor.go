//go:build unix

package supervise

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Supervisor runs commands under a lease. From [Start] to Close it handles this process's signals and reaps all its
// children, so a process may have only one. It runs one command at a time.
type Supervisor struct {
	stderr   *AsyncWriter
	say      io.Writer
	parent   context.Context //nolint:containedctx // the invocation's context
	ctx      context.Context //nolint:containedctx // cancelled when this process should exit
	cancel   context.CancelCauseFunc
	received chan os.Signal
	sigchld  chan os.Signal
	closed   chan struct{}
	wg       sync.WaitGroup

	mu              sync.Mutex
	cmd             *command // the running command, or nil
	watchdogPID     int      // 0 for none; reaped by awaitWatchdog
	foreignChildren []int    // children that are not part of the job, which killOrphans must spare
}

// forwarded returns the signals that are forwarded to the command. catch omits those that the parent, such as nohup, has
// set to be ignored.
func forwarded() []os.Signal {
	return append([]os.Signal{
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGWINCH, syscall.SIGALRM, syscall.SIGVTALRM, syscall.SIGPROF,
	}, platformSignals()...)
}

// catch sends the forwarded signals and the job control signals to c. In a child, a caught signal reverts to its default,
// and an ignored one stays ignored.
func catch(c chan<- os.Signal) {
	signal.Notify(c, slices.Concat(slices.DeleteFunc(forwarded(), ignored()), stops(), []os.Signal{syscall.SIGCONT})...)
}

// isStop reports whether a signal is one by which a shell or a terminal stops a process.
func isStop(s syscall.Signal) bool {
	return s == syscall.SIGTSTP || s == syscall.SIGTTIN || s == syscall.SIGTTOU
}

// IsTermination reports whether a signal asks a process to exit.
func IsTermination(s syscall.Signal) bool {
	return s == syscall.SIGINT || s == syscall.SIGTERM || s == syscall.SIGHUP || s == syscall.SIGQUIT
}

// Start makes this process a supervisor. Notices go to say, which must write to the given AsyncWriter.
func Start(ctx context.Context, stderr *AsyncWriter, say io.Writer) *Supervisor {
	s := &Supervisor{
		stderr: stderr, say: say, parent: ctx, received: make(chan os.Signal, 64), sigchld: make(chan os.Signal, 1), closed: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)

	catch(s.received)
	signal.Notify(s.sigchld, syscall.SIGCHLD)
	s.wg.Go(s.listen)
	return s
}

// Context returns a context that is cancelled by a signal that should end this process. Its cause is a [SignalError].
func (s *Supervisor) Context() context.Context { return s.ctx }

// Close ends the supervision, and restores the default handling of signals.
func (s *Supervisor) Close() {
	signal.Stop(s.received)
	signal.Stop(s.sigchld)
	close(s.closed)
	s.wg.Wait()
	s.cancel(nil)
}

func (s *Supervisor) listen() {
	for {
		select {
		case sig := <-s.received:
			s.handleSignal(sig.(syscall.Signal))
		case <-s.sigchld:
			s.reap()
		case <-s.closed:
			return
		}
	}
}

// handleSignal passes a signal to the running command, or acts on it if there is none.
func (s *Supervisor) handleSignal(sig syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()

	stop := isStop(sig)
	isJobControl := stop || sig == syscall.SIGCONT
	switch c := s.cmd; {
	case c != nil && isJobControl:
		trySend(c.jobControl, sig)
	case c != nil:
		trySend(c.signals, sig)
	case stop && hasJobControl(syscall.Getppid()):
		_ = syscall.Kill(syscall.Getpid(), syscall.SIGSTOP) // once caught, the other stop signals no longer stop a Go program
	}

	// A running command may treat SIGHUP as "reload". If it exits instead, that is an ordinary exit.
	mayMeanReload := sig == syscall.SIGHUP && s.cmd != nil
	if IsTermination(sig) && !mayMeanReload {
		s.cancel(SignalError(sig))
	}
}

// trySend sends v on c, or drops it if c is full.
func trySend[T any](c chan T, v T) {
	select {
	case c <- v:
	default:
	}
}

// reap reaps the children that have exited, and records the others in foreignChildren. Those were inherited through exec,
// or adopted, as by PID 1 of a container. reap also resumes the watchdog if it has been stopped.
func (s *Supervisor) reap() {
	s.mu.Lock()
	defer s.mu.Unlock()

	// Waiting for any child is safe only without a watchdog, whose PID must stay pinned until awaitWatchdog reaps it.
	if s.watchdogPID == 0 {
		for {
			c, _ := wait(-1, syscall.WNOHANG)
			if c.pid == 0 {
				return
			}
		}
	}

	// A stopped watchdog could not end the job in time.
	if hasStopped(s.watchdogPID) {
		_ = syscall.Kill(s.watchdogPID, syscall.SIGCONT)
	}

	// The watchdog is checked after the listing. If it is still alive then, the list has none of its orphans, which
	// must not be taken for foreign children.
	children := childrenOf(os.Getpid())
	snapshot, ok := processOf(s.watchdogPID)
	if !ok || snapshot.exiting {
		return
	}

	s.foreignChildren = slices.DeleteFunc(children, func(pid int) bool {
		if pid == s.watchdogPID {
			return true
		}
		c, _ := wait(pid, syscall.WNOHANG)
		return c.pid != 0
	})
}

// killOrphans kills the job of a watchdog that has died. It returns the command's status, if it could reap the command,
// and the processes that it could not kill.
func (s *Supervisor) killOrphans(command int) (status syscall.WaitStatus, unkillable string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// The group with the watchdog's PID is the command's. The watchdog is not reaped yet, so that ID is still pinned.
	status = syscall.WaitStatus(syscall.SIGKILL)
	_ = syscall.Kill(-s.watchdogPID, syscall.SIGKILL)
	awaitExit(s.watchdogPID) // only then have all its children been reparented to this process

	unkillable = killAll(func() ([]process, bool) {
		orphans := slices.DeleteFunc(childrenOf(os.Getpid()), func(pid int) bool { return pid == s.watchdogPID || slices.Contains(s.foreignChildren, pid) })
		running := len(orphans) > 0 // includes one that is reaped below, which may have left another orphan

		// A reaped orphan must get no signal, since its PID may be reused.
		unreaped := slices.DeleteFunc(orphans, func(pid int) bool {
			c, _ := wait(pid, syscall.WNOHANG)
			if c.pid != 0 && pid == command {
				status = c.status
			}
			return c.pid != 0
		})
		return descendants(os.Getpid(), unreaped), running
	})
	return status, unkillable
}

func (s *Supervisor) notice(format string, args ...any) {
	fmt.Fprintf(s.say, "redlock: notice: "+format+"\n", args...)
}

func (s *Supervisor) warn(format string, args ...any) {
	fmt.Fprintf(s.say, "redlock: warning: "+format+"\n", args...)
}

// flush briefly waits for queued notices to be written. Call it only where a delay does no harm.
func (s *Supervisor) flush() { s.stderr.Flush(100 * time.Millisecond) }
