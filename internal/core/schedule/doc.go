// Package schedule runs the renewals and expiries of all leases of a Locker from a single timer.
//
// Each lease has two times: when it is next due, as for a renewal, and when it ends. A [Scheduler] is idle, armed,
// firing or closed. When it fires, it first ends the leases that have expired, and only then renews others, a few at a
// time. So a burst of renewals never lets a holder work past its lease. A lease stays in the heap while it is being
// processed, so that Close finds every lease. No time that one lease asks for can stop or starve the others.
//
// This package knows nothing of nodes, or of how a lease is renewed.
package schedule
