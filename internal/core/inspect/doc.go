// Package inspect reads who holds a lock and who waits for it. Only [BreakCall] changes a lock.
//
//   - [ReadHolders] returns a [holders.Snapshot] of what blocked a failed attempt: a holder, the callers of a split vote, or a
//     foreign client's key.
//   - [Names] finds the locks that may be held, and [Busy] also those that may have waiters. Both scan the servers'
//     keys, unless the pattern is one exact name. [Jobs] finds the locks with run records in the same way.
//   - [Call] reads a node's [State] of a lock, and [Waiters] combines the waiters of several.
//
// The waiters of a lock form a queue on each node, with an entry for the callers of each process (backend/queue.go). A
// voter is the client's handle on one node. On a Cluster, a node's keys are spread over buckets, each with its own
// voter.
//
// The results may be out of date by the time they are returned. They only tell a caller when to try again, and an
// operator what is going on. No lease is ever granted on their basis.
package inspect
