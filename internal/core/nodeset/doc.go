// Package nodeset runs the operations that involve all nodes of a client at once.
//
// A [Set] is built from the user's list of nodes. The calls that acquire, extend and release a lock go to each node
// separately, through package node. The operations here concern the deployment as a whole:
//
//   - [Set.Ask] and [Set.AskUntil] send a call to the nodes, and collect their answers.
//   - [Set.Scan] finds keys on all servers.
//   - [Lists] detects, while a Locker is in use, that an address has moved or another client votes on different servers.
//
// A seal site (see Set.SealSites) is anything that has a seal of its own: a node, or a bucket of a Cluster. Comments
// call it a site for short, but the type [Site] is only the address of a node.
//
// The comments also use these words:
//
//   - A list of nodes is in force until an operator closes or retires its seals.
//   - The call backend.Check reads a seal, and is not Locker.Check. A Hello also reads the server's configuration.
//   - Set.following is the context of the background work and of extra connections. It ends as the Set closes.
//
// This package knows nothing of leases, and counts no votes. The errors that users inspect are built by functions in
// [Settings]. The operators' commands are in admin/check and admin/change.
package nodeset
