package supervise

import (
	"context"
	"io"
	"syscall"
	"time"
)

// Command is what to run, and under what. Its arguments go to it byte for byte, without a shell.
type Command struct {
	Argv, Env      []string
	Mark           string // the variable in Env that no other command has
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	Lease   Lease
	TTL     time.Duration // to prolong the lease by after a pause
	Grace   time.Duration // how long before the lease ends the command is told to end
	All     bool          // the command has ended when all that it began has
	Renewed chan struct{} // tells of renewals
	Started func()        // is called when the command runs; it must not block
}

// Lease is what a command runs under. A [github.com/redlock-go/redlock.Lease] is one.
type Lease interface {
	Until() time.Time
	Err() error
	Context() context.Context
	Extend(ctx context.Context, ttl time.Duration) error
}

// SignalError is the cause of the Supervisor's context: what told this process to end.
type SignalError syscall.Signal

func (s SignalError) Error() string { return "ended by a signal (" + syscall.Signal(s).String() + ")" }
