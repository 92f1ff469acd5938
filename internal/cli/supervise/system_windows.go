package supervise

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"

	"golang.org/x/term"
)

// This file is what Windows has in place of the files for Unix: it runs no command. Nothing there
// tells a command and all that it began to end in time, and a command that outlives its lease is
// worse than none.

var errWindows = errors.New("commands cannot be run under a lock on Windows, where they could not be stopped when the lock is lost; " +
	"run redlock in WSL, or lock in the program itself (package redlock)")

// Supervisor hears the signals that end this process.
type Supervisor struct {
	ctx    context.Context //nolint:containedctx // it says whether this process is to end
	cancel context.CancelFunc
}

// Start begins to hear them.
func Start(ctx context.Context, _ *AsyncWriter, _ io.Writer) *Supervisor {
	ctx, cancel := signal.NotifyContext(ctx, os.Interrupt)
	return &Supervisor{ctx, cancel}
}

// Context is done when this process is to end.
func (s *Supervisor) Context() context.Context { return s.ctx }

// Close ends the hearing.
func (s *Supervisor) Close() { s.cancel() }

// Run says that it cannot.
func (s *Supervisor) Run(Command) (*End, error) { return nil, errWindows }

// Startable says that nothing is, before anybody waits for a lock.
func Startable(string) error { return errWindows }

// Watchdog says that this process is none.
func Watchdog([]string) bool { return false }

// Terminal says whether a stream is a terminal.
func Terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// DieOfInterrupt is for shells that ask by which signal a command ended.
func DieOfInterrupt(bool) {}

func withoutSIGTTOU(_ chan<- os.Signal, f func()) { f() }

func writable(io.Writer) bool { return false }
