package supervise

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"

	"golang.org/x/term"
)

// This file replaces the Unix files on Windows, where no command is run. Windows has no way to ask a command and all its
// descendants to exit in time, and running a command that outlives its lease is worse than not running it.

var errWindows = errors.New("commands cannot be run under a lock on Windows, where they could not be stopped when the lock is lost; " +
	"run redlock in WSL, or lock in the program itself (package redlock)")

// Supervisor only handles interrupts on Windows.
type Supervisor struct {
	ctx    context.Context //nolint:containedctx // cancelled when this process should exit
	cancel context.CancelFunc
}

// Start begins to handle interrupts.
func Start(ctx context.Context, _ *AsyncWriter, _ io.Writer) *Supervisor {
	ctx, cancel := signal.NotifyContext(ctx, os.Interrupt)
	return &Supervisor{ctx, cancel}
}

// Context returns a context that is cancelled by an interrupt.
func (s *Supervisor) Context() context.Context { return s.ctx }

// Close stops handling interrupts.
func (s *Supervisor) Close() { s.cancel() }

// Run always fails.
func (s *Supervisor) Run(Command) (*End, error) { return nil, errWindows }

// Startable always fails, so that the error comes before the wait for the lock.
func Startable(string) error { return errWindows }

// Watchdog returns false: Windows has no watchdog.
func Watchdog([]string) bool { return false }

// Terminal reports whether a stream is a terminal.
func Terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// DieOfInterrupt does nothing: only Unix shells check which signal ended a command.
func DieOfInterrupt(bool) {}

func withoutSIGTTOU(_ chan<- os.Signal, f func()) { f() }

func writable(io.Writer) bool { return false }
