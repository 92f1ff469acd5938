// Package marker stores the state of a lock that has to outlive a lease.
//
//   - A [Job] manages a job's run records: the marker of its current period, and the history of its last runs.
//   - A [Crash] marks a holder until it releases the lock, so that the next holder can detect a crash.
//   - A [Ticket] records that a lock's key is held by a ticket, and whether the ticket was redeemed. A [Sweeper]
//     deletes the keys of dead tickets.
//   - A [ReleaseRequest] asks a holder to release the lock.
//
// One script, record.lua, writes run records and crash markers. It checks that the writer holds the lock, so a holder
// whose lease has expired changes nothing, except to undo its own write. Copying a record to a node that lacks it, and
// deleting a crash marker that has been handled, need no lock. A write succeeds once a majority has it, and no call
// waits for a failing node.
//
// A read accepts a record that only one node has, since the others may have lost it. But no node can block a job in a
// way that only that node could undo. A run that was withdrawn or reset is recorded as such, and that record overrides
// the same run on any other node. A crash marker counts only on a node that granted the caller's lock, and so accepts
// writes.
//
// No vote depends on a run record or a crash marker. Losing one repeats a job or skips a pause, but never produces two
// holders. This package acquires no lock.
//
// # Words
//
//   - A marker is a key beside the lock's own. That of a job names a run, and expires with the run's period.
//   - A job's history and a copy of its marker are lasting keys: they have no TTL, so that a server under a volatile-*
//     policy does not evict them. An index has their ends, by which record.lua clears them.
//   - A job runs at most once for each tick, which is a time of its schedule, or once in each period, which begins with
//     a run. A run counts if it uses up its tick or period. With Rerun, only a successful run counts.
//   - A caller is early if it is the scheduler's next start, and comes before the last run's period has ended.
//   - A history's stamp is a digest of it. A write lists the stamps and markers that its writer has seen, and replaces
//     no others.
//   - A dead ticket can no longer be redeemed, but its keys may still block the lock.
//   - A node is eligible if it has answered and may vote. It is holding if it also has the writer's token at the lock's
//     key, even if it refused the write because of a record that the writer had not seen.
//   - In data of 0.2, a run has only its marker, and a ticket has no record.
//
// docs/design/run-records.md explains the guarantees for jobs.
package marker
