package supervise

import (
	"context"
	"fmt"
	"syscall"
)

// End is how a job ended.
type End struct {
	Outcome
	Why   error // the reason for Cut, where there is another than a renewal that did not come
	Front bool  // the command had the terminal to the end

	gone <-chan struct{} // closed when the watchdog has ended
}

// Outcome is what the watchdog knows of a job's end.
type Outcome struct {
	Status syscall.WaitStatus // the command's; in place of a success, the signal that stopped work which the lock was kept for
	Cut    bool               // the job was told to end, or killed, because its lease ended
	Killed bool               // that took KILL

	// Finished reports that the job ended by itself, although Cut may be set: no signal for the lease's end reached a
	// process that the lock was kept for.
	Finished bool

	Background string // names the processes that LeaveRest has left
	Unkillable string // names the processes that should have ended, and go on
	Elsewhere  string // names the programs that were told to end, and whose work another machine or a service does
}

// Code is the exit status as a shell gives it.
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
