// Package vote records how the nodes stand in one round.
//
// Package node makes a [Vote] of a server's answer, and a [Round] keeps the votes and their [Tally]. The
// [Rules] that make a [Verdict] of a tally are in quorum.go of package redlock.
//
// This package knows no Redis, no goroutine and no clock.
package vote
