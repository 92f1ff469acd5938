package cli

import (
	"syscall"

	"github.com/redlock-go/redlock/internal/cli/supervise"
)

// An interrupt that ended what this process did.
const (
	heardByAll = iota + 1 // by its whole process group, as far as it came from a terminal
	heardByOne            // by the command alone, which had the terminal
)

// endedBy is the exit status for a signal that this process had.
func (a *app) endedBy(by supervise.SignalError) error {
	if syscall.Signal(by) == syscall.SIGINT {
		a.interrupt = heardByAll
	}
	return exitError(exitSignal + int(by))
}

// ended is the exit status for the command's end. One that handles the interrupt and exits with
// 130 is, to a shell, a command that has ended: the script around it goes on.
func (a *app) ended(end *supervise.End) error {
	if end.By(syscall.SIGINT) {
		a.interrupt = heardByAll
		if end.Front {
			a.interrupt = heardByOne
		}
	}
	return exitError(end.Code())
}

// dieOfInterrupt ends this process by the signal if an interrupt ended its work.
func (a *app) dieOfInterrupt() {
	if a.interrupt != 0 {
		if a.aside != nil {
			a.aside.Flush(lastWords)
		}
		supervise.DieOfInterrupt(a.interrupt == heardByOne)
	}
}
