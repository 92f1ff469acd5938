// Package waiters decides what a process does next while it waits for a name.
//
// Whoever releases a name wakes one process, through a node at which that one is registered. A wake-up
// is a hint and never a vote: it may be lost, late, or come for nobody. That costs time, and a poll each
// second ends it.
//
//   - A [Front] is the caller who stands first in the line of its process. The others wait behind it.
//   - A [Queued] is a caller in the queue that stands on the nodes (WithFair). Its ticket is the largest
//     that a majority offered, so whoever comes later gets a larger one.
//
// Both are state machines without goroutine, channel or clock. The simulator drives them, and in a
// Locker these do:
//
//   - [Lines] has a line for each name, and picks who is handed a lease that is released in this process.
//   - [Subscriptions] are the connections by which nodes wake the lines and the [FairCallers].
//
// This package never asks a node for the lock, and counts no votes.
package waiters
