// Package sim is a deterministic simulation: nodes in memory, messages and
// faults in virtual time, everything from one goroutine and one seed. The
// clients are the lock's own machines; the root package's tests bring them,
// since they are not exported. The same seed is the same run, to the byte.
package sim
