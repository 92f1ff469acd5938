// Package clock tells how much time has passed when no clock of the machine can be trusted alone.
//
// Go's monotonic clock stops while the machine sleeps, CLOCK_BOOTTIME stops in a snapshot of a
// virtual machine, and the wall clock can be set. An [Instant] is what all three show at one
// moment. Who holds a lease asks [Instant.Since], the largest of the three distances, so that no
// lease is believed in for too long. Who waits for other people's leases to end asks
// [Instant.Waited], the smallest.
//
// This package knows neither leases nor nodes, and nobody's reasons to ask.
package clock
