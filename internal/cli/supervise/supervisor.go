//go:build unix

package supervise

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Supervisor is this process as the parent of commands: it hears the signals, and is told of
// every process that ends. There is one in a process, from [Start] to Close, and it runs one
// command at a time.
type Supervisor struct {
	say    *Aside
	parent context.Context //nolint:containedctx // of the invocation
	ctx    context.Context //nolint:containedctx // it says whether this process is to end
	cancel context.CancelCauseFunc
	heard  chan os.Signal
	died   chan os.Signal
	closed chan struct{}
	wg     sync.WaitGroup

	mu  sync.Mutex // held while a command starts: its end must not pass for a stranger's
	cmd *command   // the one that runs
}

// forwarded are the signals that the command gets when this process does, as far as whoever
// started it does not want them to be ignored: nohup, say.
func forwarded() []os.Signal {
	return append([]os.Signal{
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
		syscall.SIGWINCH, syscall.SIGALRM, syscall.SIGVTALRM, syscall.SIGPROF,
	}, more()...)
}

// Ends says whether a signal asks a process to end.
func Ends(s syscall.Signal) bool {
	return s == syscall.SIGINT || s == syscall.SIGTERM || s == syscall.SIGHUP || s == syscall.SIGQUIT
}

// Start makes this process a supervisor that says its notices to a stream.
func Start(ctx context.Context, say *Aside) *Supervisor {
	s := &Supervisor{
		say: say, parent: ctx, heard: make(chan os.Signal, 64), died: make(chan os.Signal, 1), closed: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	signal.Notify(s.heard, append(slices.DeleteFunc(forwarded(), ignored()), syscall.SIGCONT)...)
	if stops := stops(); len(stops) > 0 { // of none at all Notify would make every signal
		signal.Notify(s.heard, stops...)
	}
	s.wg.Go(s.listen)
	return s
}

// Context is done when a signal came that ends this process, with a [Signal] as its cause.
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
	stop := slices.Contains([]syscall.Signal{syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU}, sig)
	switch c := s.cmd; {
	case c != nil && (stop || sig == syscall.SIGCONT):
		put(c.guard.told, sig)
	case c != nil:
		put(c.guard.signals, sig)
	case stop && watched(syscall.Getppid()):
		_ = syscall.Kill(syscall.Getpid(), syscall.SIGSTOP) // once caught, the others do not stop a Go program
	}
	if Ends(sig) {
		s.cancel(SignalError(sig))
	}
}

// put leaves something for a guard that may be busy.
func put[T any](c chan T, v T) {
	select {
	case c <- v:
	default:
	}
}

// reap takes notice of every process that ended: the command, the watchdog, and what others
// left to this process, as they do to process 1 of a container. It reports whether no process is
// left.
func (s *Supervisor) reap() (none bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil)
		switch {
		case err == syscall.EINTR:
			continue
		case err != nil || pid <= 0:
			return err == syscall.ECHILD
		case s.cmd == nil:
		case pid != s.cmd.pid || s.cmd.reaped:
			put(s.cmd.guard.changed, struct{}{})
		case status.Stopped():
			put(s.cmd.guard.stopped, status.StopSignal())
		default:
			s.cmd.status, s.cmd.reaped = status, true
			close(s.cmd.guard.ended)
		}
	}
}

func (s *Supervisor) notice(format string, args ...any) {
	fmt.Fprintf(s.say, "redlock: notice: "+format+"\n", args...)
}

func (s *Supervisor) warn(format string, args ...any) {
	fmt.Fprintf(s.say, "redlock: warning: "+format+"\n", args...)
}

// flush gives what was said a moment to be read, where nothing is waited for meanwhile.
func (s *Supervisor) flush() { s.say.Flush(100 * time.Millisecond) }
