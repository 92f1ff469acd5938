// Package schedule looks at every lease of a Locker when it is due, with one timer for all of them.
//
// A lease has two times here: when it wants its next look, as for a renewal, and when it ends. A
// [Scheduler] is idle, armed, firing or closed. When it fires it first ends the leases whose time is
// up, and only then renews others, a few at a time. So a burst of renewals never lets a holder work
// past its lease. A lease stays in the heap while it is looked at, so Close finds every one.
//
// This package does not know what a renewal is, nor that there are nodes.
package schedule
