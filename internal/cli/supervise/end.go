package supervise

import (
	"context"
	"fmt"
	"syscall"
)

// End describes how a job ended.
type End struct {
	Outcome
	Why   error // the reason for Cut; nil if the lease was just not renewed in time
	Front bool  // the command was the terminal's foreground when it exited

	gone <-chan struct{} // closed when the watchdog has exited
}

// Outcome is the watchdog's part of an End.
type Outcome struct {
	Status syscall.WaitStatus // the command's status; a success is replaced by the signal that stopped the rest of the job
	Cut    bool               // the job was terminated or killed because its lease was ending
	Killed bool               // ending the job took SIGKILL

	// Finished reports that the job ended by itself. Cut may still be set, if the signals for the lease's end reached no
	// process for which the lock was held.
	Finished bool

	Unkillable string // the processes that could not be killed
	Elsewhere  string // the terminated programs whose work runs on another machine or in a service
}

// Code returns the exit code as a shell reports it: 128+n for signal n.
func (o Outcome) Code() int {
	if o.Status.Signaled() {
		return 128 + int(o.Status.Signal())
	}
	return o.Status.ExitStatus()
}

// String says how the job ended: "exit code 3", or "signal 9 (killed)".
func (o Outcome) String() string {
	if o.Status.Signaled() {
		return fmt.Sprintf("signal %d (%v)", o.Status.Signal(), o.Status.Signal())
	}
	return fmt.Sprint("exit code ", o.Code())
}

// By reports whether the signal s ended the command.
func (o Outcome) By(s syscall.Signal) bool { return o.Status.Signaled() && o.Status.Signal() == s }

// AwaitUnkillable waits until the processes that could not be killed have ended, or ctx is done.
func (e *End) AwaitUnkillable(ctx context.Context) {
	select {
	case <-e.gone:
	case <-ctx.Done():
	}
}
