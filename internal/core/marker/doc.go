// Package marker keeps what has to be known of a name for longer than a lease.
//
// A [Note] is a key beside the lock's, on every node. It is written to a majority. One node that shows
// it is believed, since the others may have lost it. That there is none is believed only of a majority
// that has forgotten nothing lately. So a note is lost only when a majority loses it.
//
//   - A [Period] notes that a job had its run (WithOncePer).
//   - A [Tenancy] notes a holder until it releases, so that the next one can tell a crash (WithCrashPause).
//   - A plain Note asks a holder to give the name up (AskFor).
//
// No vote rests on a note: one that is lost repeats a job or skips a pause, and never makes two
// holders. This package takes no lock. Its callers hold the name while they begin a run or a tenancy.
package marker
