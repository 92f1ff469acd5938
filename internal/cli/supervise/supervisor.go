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

// Supervisor is this process as the holder of a job's lease: it hears the signals, and reaps all
// children. There is one in a process, from [Start] to Close, and it runs one command at a time.
type Supervisor struct {
	stderr *AsyncWriter
	say    io.Writer
	parent context.Context //nolint:containedctx // of the invocation
	ctx    context.Context //nolint:containedctx // it says whether this process is to end
	cancel context.CancelCauseFunc
	heard  chan os.Signal
	died   chan os.Signal
	closed chan struct{}
	wg     sync.WaitGroup

	mu              sync.Mutex
	cmd             *command // the one that runs
	watchdogPID     int      // the watchdog, which its command reaps; 0 for none
	foreignChildren []int    // the children that are not the job's, should the watchdog die now
}

// forwarded are the signals that the command gets when this process does, as far as whoever
// started it does not want them to be ignored: nohup, say.
func forwarded() []os.Signal {
	return append([]os.Signal{
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGWINCH, syscall.SIGALRM, syscall.SIGVTALRM, syscall.SIGPROF,
	}, platformSignals()...)
}

// catch sends to c the signals that are forwarded, and those of job control. A caught signal is back to its default in a
// child, and an ignored one stays ignored.
func catch(c chan<- os.Signal) {
	signal.Notify(c, slices.Concat(slices.DeleteFunc(forwarded(), ignored()), stops(), []os.Signal{syscall.SIGCONT})...)
}

// isStop reports whether a signal is one by which a shell or a terminal stops a process.
func isStop(s syscall.Signal) bool {
	return s == syscall.SIGTSTP || s == syscall.SIGTTIN || s == syscall.SIGTTOU
}

// IsTermination says whether a signal asks a process to end.
func IsTermination(s syscall.Signal) bool {
	return s == syscall.SIGINT || s == syscall.SIGTERM || s == syscall.SIGHUP || s == syscall.SIGQUIT
}

// Start makes this process a supervisor that says its notices to say, which leads to aside.
func Start(ctx context.Context, stderr *AsyncWriter, say io.Writer) *Supervisor {
	s := &Supervisor{
		stderr: stderr, say: say, parent: ctx, heard: make(chan os.Signal, 64), died: make(chan os.Signal, 1), closed: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	catch(s.heard)
	signal.Notify(s.died, syscall.SIGCHLD)
	s.wg.Go(s.listen)
	return s
}

// Context is done when a signal came that ends this process, with a [SignalError] as its cause.
func (s *Supervisor) Context() context.Context { return s.ctx }

// Close ends the supervision. Signals do again what they do by default.
func (s *Supervisor) Close() {
	signal.Stop(s.heard)
	signal.Stop(s.died)
	close(s.closed)
	s.wg.Wait()
	s.cancel(nil)
}

func (s *Supervisor) listen() {
	for {
		select {
		case sig := <-s.heard:
			s.take(sig.(syscall.Signal))
		case <-s.died:
			s.reap()
		case <-s.closed:
			return
		}
	}
}

// take gives a signal to the command that runs, or does what it asks of a process that has none.
func (s *Supervisor) take(sig syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stop := isStop(sig)
	switch c := s.cmd; {
	case c != nil && (stop || sig == syscall.SIGCONT):
		trySend(c.told, sig)
	case c != nil:
		trySend(c.signals, sig)
	case stop && hasJobControl(syscall.Getppid()):
		_ = syscall.Kill(syscall.Getpid(), syscall.SIGSTOP) // once caught, the others do not stop a Go program
	}
	// A command may take HUP for "reload". If it ends of it, that is an end like any other.
	if IsTermination(sig) && (sig != syscall.SIGHUP || s.cmd == nil) {
		s.cancel(SignalError(sig))
	}
}

// trySend leaves something for a goroutine that may be busy.
func trySend[T any](c chan T, v T) {
	select {
	case c <- v:
	default:
	}
}

// reap reaps the children that have ended, and notes the others as strangers: what this process inherited through exec, and
// what others leave to it, as they do to process 1 of a container. It also wakes a watchdog that somebody has stopped.
func (s *Supervisor) reap() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watchdogPID == 0 {
		for c, _ := wait(-1, syscall.WNOHANG); c.pid != 0; c, _ = wait(-1, syscall.WNOHANG) { // the condition reaps
		}
		return
	}
	if hasStopped(s.watchdogPID) {
		_ = syscall.Kill(s.watchdogPID, syscall.SIGCONT)
	}
	children := childrenOf(os.Getpid())
	dog, ok := processOf(s.watchdogPID) // after the list: a watchdog that lives now has left no orphan in it
	if !ok || dog.exiting {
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

// killOrphans kills the job of a watchdog that has died, and returns the command's status if it could reap that.
func (s *Supervisor) killOrphans(command int) (status syscall.WaitStatus, unkillable string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	status = syscall.WaitStatus(syscall.SIGKILL)
	_ = syscall.Kill(-s.watchdogPID, syscall.SIGKILL)
	awaitExit(s.watchdogPID) // only then have all of its children come here
	unkillable = killAll(func() ([]process, bool) {
		orphans := slices.DeleteFunc(childrenOf(os.Getpid()), func(pid int) bool { return pid == s.watchdogPID || slices.Contains(s.foreignChildren, pid) })
		running := len(orphans) > 0 // also for one that is reaped now: it may have left another
		return descendants(os.Getpid(), slices.DeleteFunc(orphans, func(pid int) bool {
			c, _ := wait(pid, syscall.WNOHANG)
			if c.pid != 0 && pid == command {
				status = c.status
			}
			return c.pid != 0
		})), running
	})
	return status, unkillable
}

func (s *Supervisor) notice(format string, args ...any) {
	fmt.Fprintf(s.say, "redlock: notice: "+format+"\n", args...)
}

func (s *Supervisor) warn(format string, args ...any) {
	fmt.Fprintf(s.say, "redlock: warning: "+format+"\n", args...)
}

// flush gives what was said a moment to be read, where nothing is waited for meanwhile.
func (s *Supervisor) flush() { s.stderr.Flush(100 * time.Millisecond) }
