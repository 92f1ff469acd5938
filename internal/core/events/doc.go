// Package events runs a Locker's hooks and writes its warnings, in a way that cannot harm the lock.
//
//   - A [Dispatcher] calls hooks in order, in its own goroutine, so no renewal waits for them. If a hook is slow or
//     blocks, excess events are dropped and counted; if it panics, the panic is logged. The Dispatcher also tracks
//     which nodes are down, so that each failure and each recovery is reported once.
//   - A [Log] writes at most one warning in ten seconds for each subject.
//
// Events come from the goroutines that talk to the nodes (the pipelines) and that time the renewals (the scheduler). If
// the user's code blocked those, leases would expire.
//
// This package does not interpret the events. It calls the functions that it is given.
package events
