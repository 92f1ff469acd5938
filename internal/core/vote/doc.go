// Package vote records the nodes' votes in one round.
//
// Package node turns a server's reply into an [Answer] with a [Vote], and a [Round] keeps the votes and their [Tally].
// The [Rules] that derive a [Verdict] from a tally are implemented in quorum.go of package redlock.
//
// This package does no I/O, and uses no goroutines or clocks.
package vote
