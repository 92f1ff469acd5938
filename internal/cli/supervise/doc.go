// Package supervise runs a command for as long as a lease stands, and not longer.
//
// It takes two processes. The [Supervisor] holds the lease, hears the signals, and shares the terminal. Its child, the
// watchdog, starts the command, adopts the command's orphans, and has no other children. So the job is the tree of
// processes below the watchdog:
//
//	supervisor ── watchdog ── command ── …
//	                       └─ the command's orphans
//
// The watchdog signals the job and ends it in time (guard), also while the supervisor is stopped. If one of the two dies,
// the other kills the job: the supervisor inherits the tree.
//
// A process number can be used again, so a signal goes only to what is pinned: to a child that is not reaped yet, to the
// process group with the number of such a child or of the watchdog, or through a pidfd.
//
// Nothing that guards the lease may wait for a reader, a terminal or the other process.
package supervise
