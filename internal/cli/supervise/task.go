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
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	Rules
	Lease   Lease
	TTL     time.Duration // to prolong the lease by after a pause
	Renewed chan struct{} // tells of renewals
	Started func()        // is called when the command runs; it must not block
	Quiet   bool          // no notices of a stop that takes long
}

// Rules say how a job ends.
type Rules struct {
	Grace       time.Duration // how long before the lease ends the job is told to end
	Rest        Rest
	StopTimeout time.Duration // how long the rest has for a clean stop before it is killed; 0 for no limit
}

// Rest says what becomes of the processes that are left when the command has ended by itself.
type Rest int

// The values of Rest.
const (
	LeaveRest Rest = iota // they go on without the lock
	AwaitRest             // they keep the lock
	StopRest              // they are stopped, and keep the lock until they have ended
)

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
