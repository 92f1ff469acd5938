// Package supervise runs the command of redlock run or redlock elect, and ends it before its lease expires.
//
// It uses two processes. The [Supervisor] holds the lease, receives signals, and shares the terminal with the command.
// Its child, the watchdog, starts the command, adopts the command's orphans, and has no other children. The job is
// therefore the tree of processes below the watchdog:
//
//	supervisor ── watchdog ── command ── …
//	                       └─ the command's orphans
//
// The watchdog signals the job and ends it in time (see guard), even while the supervisor is stopped. If either process
// dies, the other kills the job; the supervisor can do so because it inherits the watchdog's children.
//
// A job is cut if it is ended because its lease is ending. The rest of a job are the processes that remain after the
// command has exited. A process group is in front if it is the terminal's foreground.
//
// PIDs are reused, so signals go only to targets that are pinned, meaning that their ID cannot have been reused: an
// unreaped child, the process group with the ID of such a child or of the watchdog, or a process behind a pidfd.
//
// Code that enforces the lease must never block on a reader, a terminal or the other process.
package supervise
