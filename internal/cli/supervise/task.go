package supervise

import (
	"context"
	"io"
	"syscall"
	"time"
)

// Command describes a program to run under a lease. Its arguments are passed unchanged, without a shell.
type Command struct {
	Argv, Env      []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	Rules
	Lease   Lease
	TTL     time.Duration // the TTL with which to extend the lease after this process was stopped
	Renewed chan struct{} // signalled after each renewal
	Started func()        // called once the command runs; it must not block
	Quiet   bool          // omit the notices about processes that outlive the command
	Nested  bool          // another redlock has started this one
}

// Rules say how a job is signalled, and how it ends.
type Rules struct {
	Grace       time.Duration // how long before the lease expires the job gets SIGTERM
	Rest        Rest
	StopTimeout time.Duration // how long remaining processes have to exit before they are killed; 0 for no limit
	CommandOnly bool          // while the command runs, it alone gets the forwarded signals, except the terminal's
}

// Rest says what happens to the processes that remain when the command has exited by itself.
type Rest int

// The values of Rest.
const (
	AwaitRest Rest = iota // the lock is kept until they exit, except for daemons
	AwaitAll              // the lock is kept until they exit, daemons included
	StopRest              // they are terminated, and the lock is kept until they exit
)

// Lease is the part of [github.com/redlock-go/redlock.Lease] that the supervisor uses.
type Lease interface {
	Until() time.Time
	Err() error
	Context() context.Context
	Extend(ctx context.Context, ttl time.Duration) error
}

// SignalError is the signal that told this process to exit. It is the cause of [Supervisor.Context].
type SignalError syscall.Signal

func (s SignalError) Error() string { return "ended by a signal (" + syscall.Signal(s).String() + ")" }
