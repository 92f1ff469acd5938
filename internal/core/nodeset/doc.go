// Package nodeset asks all nodes of one client at once.
//
// A [Set] is made of the list that a user gives. A lock's own calls go to each node by themselves,
// through package node. What is done here concerns the deployment as a whole, and mostly needs an
// answer from everybody:
//
//   - [Set.Init] seals new nodes.
//   - [Set.Reseal], [Set.Reconfigure], its undo and [Set.Retire] are one state machine (change.go). It closes the
//     old list before it opens the new one, so that clients of both never hold one lock together.
//   - [Set.Check] reports on each node: what is wrong, and what to do.
//   - [Lists] finds out, while leases are held, that another client votes on other servers.
//
// This package knows nothing of leases, and counts no votes. Errors that users branch on are made
// by functions that it is given (see [Settings]).
package nodeset
