// Package marker stores the state of a lock that has to outlive a lease.
//
//   - A [Job] manages a job's run records: the marker of its current period, and the history of its last runs.
//   - A [Crash] marks a holder until it releases the lock, so that the next holder can detect a crash.
//   - A [Ticket] records that a lock's key is held by a ticket, and whether the ticket was redeemed. A [Sweeper]
//     deletes the keys of dead tickets.
//   - A [ReleaseRequest] asks a holder to release the lock.
//
// One script, record.lua, writes run records and crash markers. It checks that the writer holds the lock, so a holder
// whose lease has expired changes nothing. Only copying a record to a node that lacks it, and deleting a crash marker
// that has been handled, need no lock. A write succeeds once a majority has it, and no call waits for a failing node.
//
// A read accepts a record that only one node has, since the others may have lost it. But no node can block a job in a
// way that only that node could undo. A run that was withdrawn or reset is recorded as such, and that record overrides
// the same run on any other node. A crash marker counts only on a node that granted the caller's lock, and so accepts
// writes.
//
// No vote depends on a run record or a crash marker. Losing one repeats a job or skips a pause, but never produces two
// holders. This package acquires no lock.
package marker
