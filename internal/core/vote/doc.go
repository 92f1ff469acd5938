// Package vote records the nodes' votes in one round.
//
// Package trust turns a server's reply into a [Vote], and a [Round] keeps the votes and their [Tally].
// The [Rules] that derive a [Verdict] from a tally are implemented in quorum.go of package redlock.
//
// A round is one call to all nodes, such as the acquires of one attempt. Package protocol keeps a Round for each
// attempt.
//
// This package does no I/O, and uses no goroutines or clocks.
package vote
