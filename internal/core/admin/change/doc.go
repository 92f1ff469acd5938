// Package change seals a list of nodes, and replaces one list with another. Most of its commands need an answer from
// every node.
//
//   - [Init] seals new nodes.
//   - [SealAll] makes the pipelines seal the nodes that have lost their seal.
//   - [Reseal], [Reconfigure], [UndoReconfigure] and [Retire] share one state machine (change.go). It closes the old
//     list before it opens the new one, so that clients of the two lists never hold the same lock. While both are
//     closed, package carry copies the state that outlives a lease.
//
// A site in the comments is a seal site of package nodeset: a node, or a bucket of a Cluster.
package change
