// Package node is one vote: the way to one server, and whether its answers count.
//
// A [Voter] is the shell, with a connection and goroutines, and all that the rest of the lock sees. What it does is
// decided by state machines without either, which the simulator and the search drive as well: a [State] for what is
// known of the server, and its [Pipeline], which says what it wants done next and is told what came of it.
//
// Four things keep a vote right.
//
//   - Order. All calls take one connection, on which several batches may be in flight, so a delete never overtakes
//     the write that it undoes. A call that has to run again is not sent behind its undoing (replies.go). A
//     connection that breaks may leave calls in the server's buffer: it is killed, and what it may have written is
//     deleted, before the next connection serves anybody (owed.go). That only keeps the nodes clean. Exclusion needs
//     no order, since no call shortens or deletes the key of a token that can still win.
//   - The closing check. Behind each batch that may hold a vote the server says that it is a master and
//     shows its seal (package seal). Without that answer the batch counts for nothing (eligible.go).
//   - The confirmation. A master that may be replaced votes only while others name it (succession.go).
//   - The quarantine. A server that forgot leases, or took the place of one that goes on granting,
//     abstains until all of them have ended (sealing.go, witness.go, predecessor.go, term.go). It is left out or cut short only
//     where the servers show that they have forgotten less (origin.go, inquiry.go).
//
// The unsafe test mode does without seal and quarantine, and refuses the servers of real deployments (testmode.go).
//
// This package does not know how many votes make a majority, what a lease is, or who waits for one.
package node
