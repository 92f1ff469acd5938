package cli

import (
	"syscall"

	"github.com/redlock-go/redlock/internal/cli/supervise"
)

// An interrupt that ended what this process did.
const (
	groupInterrupted   = iota + 1 // by its whole process group, as far as it came from a terminal
	commandInterrupted            // by the command alone, which had the terminal
)

// exitBySignal is the exit status for a signal that this process had.
func (a *app) exitBySignal(by supervise.SignalError) error {
	if syscall.Signal(by) == syscall.SIGINT {
		a.interrupt = groupInterrupted
	}
	return exitError(exitSignal + int(by))
}

// exitAs is the exit status for the command's end. One that handles the interrupt and exits with
// 130 is, to a shell, a command that has ended: the script around it goes on.
func (a *app) exitAs(end *supervise.End) error {
	if end.By(syscall.SIGINT) {
		a.interrupt = groupInterrupted
		if end.Front {
			a.interrupt = commandInterrupted
		}
	}
	return exitError(end.Code())
}

// dieOfInterrupt ends this process by the signal if an interrupt ended its work.
func (a *app) dieOfInterrupt() {
	if a.interrupt != 0 {
		if a.asyncStderr != nil {
			a.asyncStderr.Flush(flushTimeout)
		}
		supervise.DieOfInterrupt(a.interrupt == commandInterrupted)
	}
}
