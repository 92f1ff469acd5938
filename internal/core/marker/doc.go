// Package marker keeps what has to be known of a lock for longer than a lease.
//
//   - A [Job] has the run records of a job: the marker of its period, and the history of its last runs.
//   - A [Crash] marks a holder until it releases, so that the next one can tell a crash.
//   - A [Ticket] records that a lock's key stands for a ticket, and what has become of that.
//   - A [Wish] asks a holder to release.
//
// Run records and crash markers are written by one script, which checks that the writer holds the lock, so a
// holder that is late changes nothing. Only copies, and the deletion of settled crash markers, need no lock.
// A write counts once a majority has it, and no call waits for a node that fails.
//
// One node that shows a record is believed, since the others may have lost it. But no node has a veto that only it
// can lift: a run that was withdrawn or reset is recorded as such, which outranks the same run on any node, and a
// crash marker is believed only of a node that took the caller's lock, and so takes writes.
//
// No vote rests on a run record or a crash marker: one that is lost repeats a job or skips a pause, and never makes
// two holders. This package takes no lock.
package marker
