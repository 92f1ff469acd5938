package diag

import "sync/atomic"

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
