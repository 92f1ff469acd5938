// Package waiters decides what a process does while it waits for a lock.
//
// Every kind of waiter stands in one queue on the nodes (backend/queue.go). The callers of a process that want the
// same form a [Line], which has one entry there. The entry has the same number on all nodes, so all nodes reserve the
// lock for the same process, and wake it. A caller then acquires the lock by an ordinary round of votes.
//
// Wake-ups and reservations are hints, and never votes: they may be lost, late, or for nobody. That costs time, which
// the polls bound. A poll refreshes the entry and reads the lock. It sets no lock, so it cannot split a vote.
//
// A Line and its [Entry] have no goroutine, channel or clock. The simulator drives them, and in a Locker these do:
//
//   - [Lines] runs the lines, and picks the caller that is handed a lease which is released in this process.
//   - [Subscriptions] are the connections by which the nodes wake the lines.
//
// This package never asks a node for the lock, and counts no votes.
package waiters
