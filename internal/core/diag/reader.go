package diag

import (
	"sync/atomic"
	"testing"
)

// This file chooses the words of advice by who reads it: a Go programmer, who can set an option, or a user of the
// command, who can set a flag.

// inCommand is whether this process is the redlock command. A process has one kind of reader for all its life, so
// the choice need not travel with every error.
var inCommand atomic.Bool

// AdviseCommand makes [ForReader] choose the command's advice from now on. Only the command calls it, as it starts.
func AdviseCommand() { inCommand.Store(true) }

// ForReader returns the advice that the reader of a message can follow: library names Go, and command names a flag or
// a variable. Call it when the message is made, and not in the declaration of a package's variable.
func ForReader(library, command string) string {
	if inCommand.Load() {
		return command
	}
	return library
}

// inTestBinary is whether go test has built this program.
var inTestBinary = testing.Testing()

// IsReadInTest reports whether a Go test gets the messages. Only then may the error of a node without a seal suggest
// the unsafe test mode. To a client that has just started, a server that has lost its locks looks like a new one, so
// nothing else shows that the reader is not an operator in an outage.
func IsReadInTest() bool { return inTestBinary && !inCommand.Load() }

// Reader stands for whoever reads the messages of one Locker. The zero value is a program that made the Locker itself,
// or the command.
type Reader struct {
	Redsync bool // package redsync made the Locker, so the program has no place to pass an option
}

// Setting returns the words for a setting of a client: its options in Go, or its flags for the command.
func (r Reader) Setting(options, flags string) string {
	if r.Redsync {
		return ForReader(options+` (use redsync.Over with a Locker that has it, and WithKeyPrefix(""); `+
			`if other programs lock in this database, read docs/redsync.md#choose-the-prefix first)`, flags)
	}
	return ForReader(options, flags)
}

// TestMode returns the words for the setting that turns the unsafe test mode on.
func (r Reader) TestMode() string {
	if r.Redsync {
		return "REDLOCK_UNSAFE_TEST_MODE=true"
	}
	return ForReader("WithUnsafeTestMode()", "--unsafe-test-mode")
}

// OwnMachine returns the advice on how a developer skips the wait for a new server. The test mode refuses a prefix that
// has been used without it, as by the program that shows this advice, so it names another.
func (r Reader) OwnMachine() string {
	how := ForReader("WithUnsafeTestMode() and an unused WithKeyPrefix", "--unsafe-test-mode and an unused --prefix")
	if r.Redsync {
		how = r.TestMode() + " and an unused database"
	}
	return "nothing; on a developer's own machine, and never in production, skip the wait with " + how
}

// TestModeOff is the step that turns the unsafe test mode off. An option, a flag or a variable may have turned it
// on, and the variable is the one that a reader overlooks.
const TestModeOff = "turn the test mode off (look for REDLOCK_UNSAFE_TEST_MODE in the environment, too)"
