// Package simclient drives the lock's state machines in the simulator: pipelines, rounds, renewals, waiting and
// releases. Package sim has the network, the nodes and the faults.
//
// A [Simulation] is one run from one seed. Its clients do what owner.go of package redlock does, without
// goroutines, on the library's own protocol.State and by its own quorum.go and clock.go. invariants.go has what
// must hold at every step, and targeted.go the runs that aim at one guard.
//
// This package gets no new feature, because a client that imitates the Locker cannot see a fault in the Locker. Its
// clients want one exclusive lock. Readers, multi-locks, permits, tickets, Break and whatever is new are tested on whole
// Lockers, in the storms of internal/testing/interleave/play.
package simclient
