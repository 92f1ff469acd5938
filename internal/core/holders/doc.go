// Package holders works out from the nodes' answers who holds a lock, and for how long.
//
// A [Snapshot] is filled by inspect.ReadHolders, or from the refusals of an acquire. It tells a holder from the callers of a
// split vote and from a foreign client's key. It may be out of date, so no lease is ever granted on its basis.
//
// A failed attempt uses it to decide whether to go on and what its error says, and a waiter to decide when to poll. A
// reservation is a value at the lock's key that keeps a released lock for the first waiter.
//
// This package does no I/O.
package holders
