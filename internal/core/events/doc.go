// Package events tells a Locker's user what happens, in a way that cannot harm the lock.
//
//   - A [Dispatcher] calls hooks in a goroutine of its own, in order. A hook may be slow, block or
//     panic: events are then dropped and counted, and no renewal waits. It also remembers which nodes
//     are down, so that each death and each return is told once.
//   - A [Log] writes a warning at most once in ten seconds for each subject.
//
// This package does not know what the events mean. It calls the functions that it is given.
package events
