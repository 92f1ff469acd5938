// Package nodeset runs the operations that involve all nodes of a client at once.
//
// A [Set] is built from the user's list of nodes. The calls that acquire, extend and release a lock go to each node
// separately, through package node. The operations here concern the deployment as a whole, and most need an answer from
// every node:
//
//   - [Set.Init] seals new nodes.
//   - [Set.Reseal], [Set.Reconfigure], [Set.UndoReconfigure] and [Set.Retire] share one state machine (change.go). It
//     closes the old list before it opens the new one, so that clients of the two lists never hold the same lock.
//   - [Set.Check] reports what is wrong with each node, and how to fix it.
//   - [Set.Scan] finds keys on all servers.
//   - [Lists] detects, while leases are held, that another client votes on different servers.
//
// A seal site (see Set.SealSites) is anything that has a seal of its own: a node, or a bucket of a Cluster. Comments
// call it a site for short, but the type [Site] is only the address of a node.
//
// This package knows nothing of leases, and counts no votes. The errors that users inspect are built by functions in
// [Settings].
package nodeset
