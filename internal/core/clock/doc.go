// Package clock measures elapsed time without trusting any single clock of the machine.
//
// Go's monotonic clock stops during a suspend, CLOCK_BOOTTIME stops while a virtual machine is in a snapshot, and the
// wall clock can be set. An [Instant] holds the readings of all three. The holder of a lease uses [Instant.LongestSince], the
// largest of the three differences, so that it never relies on a lease for too long. Code that waits for other holders'
// leases to expire uses [Instant.ShortestSince], the smallest.
//
// [Bound] keeps the durations that come from outside far from overflow.
//
// This package knows nothing of leases or nodes. Hazards (H23) are listed in docs/design/guards.md.
package clock
