// Package vote records the nodes' votes in one round.
//
// Package node turns a server's reply into an [Answer] with a [Vote], and a [Round] keeps the votes and their [Tally].
// The [Rules] that derive a [Verdict] from a tally are implemented in quorum.go of package redlock.
//
// A round is one call to all nodes, such as the acquires of one attempt. Package protocol keeps a Round for each
// attempt. A seal is the record of a deployment's settings on a node. A foreign seal is that of a deployment with other
// settings, whose quorums need not intersect with ours. A node that may have lost keys is in quarantine, and has no
// vote.
//
// This package does no I/O, and uses no goroutines or clocks.
package vote
