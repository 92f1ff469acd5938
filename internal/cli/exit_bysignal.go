package cli

import (
	"syscall"

	"github.com/redlock-go/redlock/internal/cli/supervise"
)

// This file makes redlock die of SIGINT after an interrupt, once it has cleaned up. A shell aborts a script or a loop
// only then; after exit code 130 it would continue.

// The values of app.interrupt, which say who received the SIGINT that ended the work.
const (
	groupInterrupted   = iota + 1 // this process, and so its whole process group if the terminal sent it
	commandInterrupted            // only the command, which was the terminal's foreground
)

// exitBySignal returns the exit code for a signal that this process received, and notes a SIGINT in a.interrupt.
func (a *app) exitBySignal(by supervise.SignalError) error {
	if syscall.Signal(by) == syscall.SIGINT {
		a.interrupt = groupInterrupted
	}
	return exitError(exitSignal + int(by))
}

// exitAs returns the command's exit code, and notes in a.interrupt if SIGINT killed the command. A command that handles
// SIGINT and exits with 130 does not count: a shell treats that as a normal exit, and continues its script.
func (a *app) exitAs(end *supervise.End) error {
	if end.By(syscall.SIGINT) {
		a.interrupt = groupInterrupted
		if end.Front {
			a.interrupt = commandInterrupted
		}
	}
	return exitError(end.Code())
}

// dieOfInterrupt kills this process with SIGINT if an interrupt ended its work.
func (a *app) dieOfInterrupt() {
	if a.interrupt != 0 {
		// The signal ends the process before the deferred Flush in Run.
		if a.asyncStderr != nil {
			a.asyncStderr.Flush(flushTimeout)
		}
		supervise.DieOfInterrupt(a.interrupt == commandInterrupted)
	}
}
