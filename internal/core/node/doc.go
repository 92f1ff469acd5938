// Package node is one vote: the way to one server, and whether its answers count.
//
// A [Voter] is the shell, with connections and goroutines. What it does is decided by state machines
// without either, which simulators drive as well: a [State] for what is known of the server, and a
// [Pipeline] for each connection, which says what it wants done next and is told what came of it.
//
// Three things keep a vote right.
//
//   - Order. All calls of one token take one pipeline, so that a delete never overtakes the write that
//     it undoes. A connection that breaks may leave calls in the server's buffer: it is killed, and what
//     it may have written is deleted, before the next connection serves anybody. That only
//     keeps the nodes clean. Exclusion needs no order, since no call shortens or deletes the key of
//     a token that can still win.
//   - The closing check. Behind each batch that may hold a vote the server says that it is a master and
//     shows its seal (package seal). Without that answer the batch counts for nothing (eligible.go).
//   - The quarantine. A server that forgot leases, or took the place of one that goes on granting,
//     abstains until all of them have ended (sealing.go, witness.go, predecessor.go, term.go).
//
// This package does not know how many votes make a majority, what a lease is, or who waits for one.
package node
